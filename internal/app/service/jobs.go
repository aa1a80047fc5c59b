package service

import (
	"context"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/cdc-relay/cdc-relay/internal/lib/tempo"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/relay/job"
	"github.com/cdc-relay/cdc-relay/internal/relay/topic"
)

// This file lists the periodic work of a process, by the part with which it starts and ends. Package relay lists that
// of a slot.

func (h *heartbeats) jobs() []*job.Job {
	return []*job.Job{{Name: "save a heartbeat", Every: tempo.Scale(time.Second), Work: h.saveIfDue}}
}

func (s *service) jobs() []*job.Job {
	return []*job.Job{
		{Name: "send lasting alerts", Every: tempo.Scale(time.Second), Work: s.watcher.Check},
		{Name: "reload secrets", Every: tempo.Scale(time.Second), Work: s.reloader.followFiles},
		{Name: "compare the config file", Every: tempo.Scale(time.Second), Work: s.reloader.followSource},
		{
			Name: "store the next name", Every: tempo.Scale(5 * time.Second), Work: s.storeNextName,
			On: []string{topic.Installation},
		},
		{
			Name: "look for hazards", Every: tempo.Scale(5 * time.Second), TakesLong: true, Work: s.findHazards,
			On: []string{topicHazards, topic.Catalog, topic.Installation},
		},
		{
			Name: "delete expired idempotency keys", Every: tempo.Scale(time.Hour), TakesLong: true,
			Work: func(ctx context.Context) error { return s.operator.Load().IdempotencyKeys().DeleteExpired(ctx) },
		},
	}
}

func (f *fleet) jobs() []*job.Job {
	return []*job.Job{{Name: "drop the slots of old shards", Every: tempo.Scale(5 * time.Second), Work: f.retryRemoval}}
}

func (b *inboxServer) jobs(nextProbe func() time.Duration) []*job.Job {
	second, rows := tempo.Scale(time.Second), []string{topicInboxRows}
	all := []*job.Job{
		{Name: "count inbound events", Every: 15 * second, On: rows, Work: b.countRows},
		{Name: "read the backlogs of partners", Every: 5 * second, On: rows, Work: b.readPartners},
		{Name: "save the requests of tenants", Every: 5 * second, Work: b.saveTenantRequests},
		{Name: "seal the secrets of tenants", Every: second, On: []string{topicTenants}, Work: b.sealTenants},
	}
	if b.processor != nil {
		wake := func(context.Context) error { return b.wakeProcessor(nextProbe()) }
		all = append(all, &job.Job{Name: "wake the inbox", On: []string{topicInbox}, Work: wake},
			&job.Job{Name: "poll the inbox", Every: postgres.PollInterval, Work: b.poll})
	}
	if b.cfg.TrimsInboxOnly() {
		all = append(all, &job.Job{Name: "delete expired inbound events", Every: 60 * second, Work: b.newTrimmer()})
	}
	return all
}

// runJobs runs jobs until ctx ends.
func (p *process) runJobs(ctx context.Context, jobs []*job.Job) error {
	return (&job.Scheduler{Jobs: jobs, Topics: &p.topics, Log: p.log}).Run(ctx)
}

// startJobs runs jobs in the background, until ctx ends or stop is called.
func (p *process) startJobs(ctx context.Context, jobs []*job.Job) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running errgroup.Group
	running.Go(func() error { return p.runJobs(ctx, jobs) })
	return func() {
		cancel()
		_ = running.Wait() // Jobs log their errors.
	}
}
