package doctor

import (
	"context"

	"github.com/cdc-relay/cdc-relay/dispatcher"
	"github.com/cdc-relay/cdc-relay/dispatcher/broker"
	"github.com/cdc-relay/cdc-relay/dispatcher/broker/kinds"
	"github.com/cdc-relay/cdc-relay/internal/wiring"
)

// checkQueues connects to the queue of each destination of the file, and to those of the inbox.
func (e *examination) checkQueues(ctx context.Context) {
	destinations := wiring.Destinations{Config: e.cfg, Version: e.version, Shard: e.db.Shard}
	for i := range e.cfg.Destinations {
		d := &e.cfg.Destinations[i]
		if kind, isQueue := kinds.Of(d.Kind); isQueue {
			report, err := destinations.InspectQueue(ctx, d, kind)
			e.addQueue("destination "+d.Name, d.Kind, report, err, e.fail)
		}
	}
	if !e.cfg.HasInboxQueue() {
		return
	}
	// These are only warnings, because a relay needs no right but that to send.
	q := e.cfg.Inbox.Processing.Queue
	report, err := wiring.InspectInboxQueue(ctx, e.cfg, q.URL)
	e.addQueue("inbox queue", "inbox", report, err, e.pass)
	if q.DeadLetterURL != "" {
		report, err = wiring.InspectInboxQueue(ctx, e.cfg, q.DeadLetterURL)
		e.addQueue("inbox dead-letter queue", "inbox", report, err, e.pass)
	}
}

func (e *examination) addQueue(check, page string, report broker.Report, err error, failed func(_, _, _ string)) {
	if err != nil {
		failed(check, dispatcher.Describe(err), "check the URL and the permissions; see docs/queues/"+page+".md")
		return
	}
	e.pass(check, report.Detail, report.Hint)
}
