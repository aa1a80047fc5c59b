package nats_test

import (
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/cdc-relay/cdc-relay/dispatcher/broker/nats"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/test/brokers"
	"github.com/cdc-relay/cdc-relay/test/brokers/natstest"
)

func storedIDs(t *testing.T, b *natstest.NATS) (ids []string) {
	t.Helper()
	messages, err := b.Messages(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range messages {
		ids = append(ids, m.Header["Nats-Msg-Id"])
	}
	return ids
}

func TestOnlyTheSameMessageCountsAsDuplicate(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*outbox.Event){
		"subject":     func(e *outbox.Event) { e.AggregateType = "invoice" },
		"body":        func(e *outbox.Event) { e.Payload = []byte("[]") },
		"LSN":         func(e *outbox.Event) { e.Position.Commit++ },
		"commit time": func(e *outbox.Event) { e.CommitTime = e.CommitTime.Add(time.Microsecond) },
	} {
		t.Run("another "+name, func(t *testing.T) {
			t.Parallel()
			b, first := natstest.UseNATS(t), brokers.Event(1, 0, "{}")
			second := new(*first)
			change(second)
			for _, e := range []*outbox.Event{first, second, first, second} {
				brokers.Deliver(t, brokers.Sender(t, b.URL(), nats.Open), e) // A new sender stands for a restart.
			}
			if ids := storedIDs(t, b); len(ids) != 2 || ids[0] != first.ID || !strings.HasPrefix(ids[1], first.ID+"/") {
				t.Errorf("the stream has the ids %q, want %s and one that begins with it", ids, first.ID)
			}
		})
	}
}

func TestDuplicateThatCannotBeReadIsRepeatedOnce(t *testing.T) {
	t.Parallel()
	b, c := startWithUser(t)
	b.Reload(t, setUser("secret", denyPublishing("$JS.API.STREAM.MSG.GET.>")))
	sender, e := brokers.Sender(t, c.URL, nats.Open), brokers.Event(1, 0, "{}")
	for range 3 {
		brokers.Deliver(t, sender, e)
	}
	if ids := storedIDs(t, b); len(ids) != 2 {
		t.Errorf("the stream has the ids %q, want two", ids)
	}
}

func TestInspectAsksForThePermissionToReadDuplicates(t *testing.T) {
	t.Parallel()
	b, c := startWithUser(t)
	const needed = "$JS.API.STREAM.MSG.GET.EVENTS"
	for _, allowed := range [][]string{{"$JS.API.STREAM.NAMES"}, {"$JS.API.STREAM.NAMES", needed}} {
		b.Reload(t, setUser("secret", &server.Permissions{Publish: &server.SubjectPermission{Allow: allowed}}))
		report, err := brokers.Inspect(t, c.URL, nats.Open)
		if err != nil || strings.Contains(report.Hint, needed) != (len(allowed) == 1) {
			t.Errorf("with the permissions %q: %+v, %v", allowed, report, err)
		}
	}
}

func TestDuplicateIsRecognizedUnderAMappedSubject(t *testing.T) {
	t.Parallel()
	b, first := natstest.UseNATS(t), brokers.Event(1, 0, "{}")
	brokers.Require(t, b.Use(func(js jetstream.JetStream) error {
		_, err := js.UpdateStream(t.Context(), jetstream.StreamConfig{
			Name: "EVENTS", Subjects: []string{"events.>"},
			SubjectTransform: &jetstream.SubjectTransformConfig{Source: "events.>", Destination: "mapped.>"},
		})
		return err
	}))
	second := new(*first)
	second.AggregateType = "invoice"
	for _, e := range []*outbox.Event{first, second, first, second} {
		brokers.Deliver(t, brokers.Sender(t, b.URL(), nats.Open), e)
	}
	if ids := storedIDs(t, b); len(ids) != 2 {
		t.Errorf("the stream has the ids %q, want one for each of the two subjects", ids)
	}
}
