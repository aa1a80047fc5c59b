package brokers

import (
	"strings"
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/dispatcher/broker"
)

// These checks are about messages that a broker acknowledges, although no consumer will get them.

// shared requires that two destinations of one queue each get their message of an event into it.
func shared(t *testing.T, b Broker, open Open) {
	t.Helper()
	missing := map[string]bool{`"billing"`: true, `"search"`: true}
	for body := range missing {
		options := senderOptions(t, b.URL(), open, 3*time.Minute)
		options.Destination, options.IsShared = strings.Trim(body, `"`), func() bool { return true }
		sender := broker.NewSender(options)
		Deliver(t, sender, Event(aggregates, 0, body))
		Require(t, sender.Close())
	}
	messages, err := b.Messages(t.Context())
	Require(t, err)
	for _, m := range messages {
		delete(missing, string(m.Body))
	}
	if len(missing) > 0 {
		t.Errorf("two destinations share the queue, and it lacks the messages %v", missing)
	}
}

// WarnsOfLoss requires that doctor's inspection names why a target loses messages that it acknowledges, with a fix.
func WarnsOfLoss(t *testing.T, url string, open Open, cause string) {
	t.Helper()
	if report, err := Inspect(t, url, open); err != nil || !strings.Contains(report.Detail, cause) || report.Hint == "" {
		t.Errorf("%+v, %v; want a warning that says %q", report, err, cause)
	}
}
