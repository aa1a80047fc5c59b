package status

import (
	"strings"
	"testing"
	"time"
)

func TestPayloadThatIsEncodedTwiceIsANoticeForAnHour(t *testing.T) {
	t.Parallel()
	met := func(id string, ago time.Duration) Live {
		return Live{EncodedTwice: EncodedTwice{Destination: "billing", EventID: id, At: noon.Add(-ago)}}
	}
	a := assessed(facts{}, met("latest", 59*time.Minute), met("older", 2*time.Hour), Live{})
	if len(a.Findings) != 0 || len(a.Notices) != 1 || !strings.Contains(a.Notices[0].Sentence, `"latest"`) {
		t.Errorf("the findings are %+v, and the notices %+v", a.Findings, a.Notices)
	}
	if a := assessed(facts{}, met("older", 61*time.Minute)); len(a.Notices) != 0 {
		t.Errorf("after an hour, the notices are %+v", a.Notices)
	}
}
