package pubsub

import (
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

func TestErrorOfACallQuotesNoOtherMessage(t *testing.T) {
	t.Parallel()
	for messages, want := range map[int]bool{1: true, 2: false} {
		err := new(Publisher).classify(status.Error(codes.Internal, "can't store alice"), messages)
		if strings.Contains(err.Error(), "alice") != want || status.Code(err) != codes.Internal {
			t.Errorf("a call with %d messages fails with %q", messages, err)
		}
	}
}
