package service

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cdc-relay/cdc-relay/inbox"
	"github.com/cdc-relay/cdc-relay/internal/app/wiring"
	"github.com/cdc-relay/cdc-relay/internal/config"
	"github.com/cdc-relay/cdc-relay/internal/lib/hint"
	"github.com/cdc-relay/cdc-relay/internal/operator/status"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/provision"
	"github.com/cdc-relay/cdc-relay/internal/store/sharding"
)

// reloader applies the config file on request, and its secrets and certificates when their files change.
type reloader struct {
	*process
	fleet       *fleet
	inbox       *inboxServer
	credentials *credentials
	options     Options
	loaded      atomic.Pointer[loadedConfig] // Only the holder of mu replaces it.
	requests    chan time.Time               // of cdc-relay reload; each heartbeat repeats the latest

	savePartners func(context.Context, *config.Config)

	mu     sync.Mutex
	file   *config.Config // as it was last accepted, including the keys that were not applied
	files  debouncer      // of secrets
	source debouncer      // of the config file
}

func newReloader(s *service, o Options) *reloader {
	r := &reloader{
		process: s.process, fleet: s.fleet, inbox: s.inbox, credentials: s.front.credentials, options: o, file: s.cfg,
		savePartners: s.savePartners, requests: make(chan time.Time, 1),
	}
	r.loaded.Store(new(loadedConfig))
	r.noteLoad(status.ReloadAnswer{})
	return r
}

// followRequests reloads after each signal, and once for each request of cdc-relay reload.
func (r *reloader) followRequests(ctx context.Context) error {
	for {
		select {
		case <-r.options.Reload:
			r.reloadAndAnswer(ctx, time.Time{})
		case at := <-r.requests:
			if !at.Equal(r.loaded.Load().answer.RequestedAt) {
				r.reloadAndAnswer(ctx, at)
			}
		case <-ctx.Done():
			return nil
		}
	}
}

// request passes on the request that a heartbeat has found. If another one is waiting, a later heartbeat repeats it.
func (r *reloader) request(at time.Time) {
	select {
	case r.requests <- at:
	default:
	}
}

// reloadAndAnswer applies the file. requestedAt is zero for a signal.
func (r *reloader) reloadAndAnswer(ctx context.Context, requestedAt time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	answer, before := status.ReloadAnswer{RequestedAt: requestedAt}, r.lastConfig()
	if err := r.reloadConfig(ctx); err != nil {
		answer.Error, answer.Hint = hint.Text(err), hint.Of(err)
		r.log.Error().Err(err).Msg("reloaded config is invalid; the old one stays in use")
	} else {
		answer.Applied = before.Compare(r.lastConfig()).Reloadable
		answer.NeedRestart = r.lastConfig().Compare(r.file).NeedRestart
		r.noteFile(r.file, nil)
	}
	r.noteLoad(answer)
}

// followFiles compares the files of secrets. Polling works on every file system, and follows the symbolic links that
// Kubernetes replaces.
func (r *reloader) followFiles(context.Context) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	digest, changed := r.file.FilesChanged()
	r.credentials.followFiles()
	if r.files.becameStable(digest) && changed {
		if err := r.reloadSecrets(); err != nil {
			r.log.Error().Err(err).Msg("changed secrets are invalid; the old ones stay in use")
		}
	}
	return nil
}

// loadedConfig is what the heartbeats say about the config, so that processes can compare theirs.
type loadedConfig struct {
	routes   status.Routes
	failedAt time.Time // the first of the reloads that have failed since; zero for none

	answer      status.ReloadAnswer
	changedFile *status.ChangedFile // nil while the file means what is loaded
}

// noteLoad takes the result of the start or of a reload.
func (r *reloader) noteLoad(result status.ReloadAnswer) {
	next, now := *r.loaded.Load(), r.clock.Now()
	next.routes = next.routes.Next(wiring.RouteDigests(r.lastConfig()), now)
	next.failedAt = cmp.Or(next.failedAt, now)
	if result.Error == "" {
		next.failedAt = time.Time{}
	}
	if !result.RequestedAt.IsZero() {
		next.answer = result
	}
	r.loaded.Store(&next)
}

// debouncer skips files that are being written, such as a certificate whose key is not there yet.
type debouncer struct {
	digest  string
	repeats int
}

// becameStable reports true once for each change: when it sees the same digest for the second time in a row.
func (d *debouncer) becameStable(digest string) bool {
	if digest != d.digest {
		*d = debouncer{digest: digest}
	}
	d.repeats++
	return d.repeats == 2
}

func (r *reloader) reloadConfig(ctx context.Context) error {
	if r.options.Load == nil {
		return errors.New("this process has no config file")
	}
	file, err := r.options.Load()
	r.credentials.applyFile(file)
	if err != nil {
		return err
	}
	if err := r.preflight(ctx, &file); err != nil {
		return err
	}
	unapplied, err := r.applyFile(&file)
	if err != nil {
		return err
	}
	r.options.logConfig(r.lastConfig(), "config reloaded")
	r.storeVersions(ctx)
	if len(unapplied) > 0 {
		r.log.Warn().Strs("keys", unapplied).Msg("changed keys were not applied; restart the process to apply them")
	}
	if r.fleet == nil && file.HasRelay() {
		r.log.Warn().Msg("a reload can't start the relay; restart the process to deliver events")
	}
	if r.inbox == nil && file.Inbox.Listen != "" {
		r.log.Warn().Msg("a reload can't start the inbox; restart the process to receive webhooks")
	}
	return nil
}

// preflightTimeout bounds how long a database that doesn't answer delays a reload.
const preflightTimeout = 5 * time.Second

// preflight checks a file against the database that it names, as a start would. An outage rejects no file, because
// secrets must rotate during one too.
func (r *reloader) preflight(ctx context.Context, file *config.Config) error {
	if !file.HasRelay() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, preflightTimeout)
	defer cancel()
	pool, err := wiring.OpenPool(ctx, file, postgres.PoolOptions{Size: 1})
	if err == nil {
		defer pool.Close()
		var first sharding.Shard
		if first, err = wiring.FirstShard(ctx, file, pool); err == nil {
			err = provision.CheckReload(ctx, pool, wiring.ProvisionAll(file, first.Of))
		}
		if err == nil || pool.Ping(ctx) == nil {
			return err
		}
	}
	r.log.Warn().Err(err).Msg("the reloaded config was not checked against the database, which is unreachable")
	return nil
}

// storeVersions saves the payload versions that a reload has applied. After an error, the next reload or start does.
func (r *reloader) storeVersions(ctx context.Context) {
	if r.fleet == nil {
		return
	}
	limited, cancel := context.WithTimeout(ctx, preflightTimeout)
	defer cancel()
	err := provision.StorePayloadVersions(limited, r.fleet.watching, wiring.ProvisionAll(r.lastConfig(), 1))
	if err != nil && ctx.Err() == nil {
		r.log.Warn().Err(err).Msg("could not store the payload versions")
	}
}

func (r *reloader) reloadSecrets() error {
	file, unusable := r.file.Reread()
	if unusable != nil {
		var err error
		if file, err = r.file.RereadUsable(); err != nil {
			return unusable
		}
	}
	if _, err := r.applyFile(&file); err != nil || unusable != nil {
		return errors.Join(unusable, err)
	}
	r.credentials.reread() // A token's file may have changed since the credentials looked at it.
	r.options.logConfig(r.lastConfig(), "secrets reloaded")
	return nil
}

// applyFile applies all reloadable keys of a file, or none. It returns the other keys that have changed.
func (r *reloader) applyFile(file *config.Config) (unapplied []string, err error) {
	cfg, unapplied, err := r.lastConfig().Reload(file)
	if err != nil {
		return nil, err
	}
	if err := r.reload(&cfg); err != nil {
		return nil, err
	}
	r.reloaded.Store(&cfg)
	r.topics.Publish(topicHazards) // A hazard can depend on the destinations.
	r.file = file
	return unapplied, nil
}

func (r *reloader) reload(cfg *config.Config) error {
	var receiver *inbox.Receiver
	var handlers map[string]inbox.PartnerHandler
	var err error
	if r.inbox != nil {
		if receiver, err = r.inbox.newReceiver(cfg); err != nil {
			return err
		}
		if handlers, err = newPartnerHandlers(cfg, r.inbox.tenants, r.log); err != nil {
			return err
		}
	}
	if r.fleet != nil {
		if err := r.fleet.reload(cfg); err != nil {
			return err
		}
	}
	if receiver != nil { // The other parts have accepted the settings by now.
		if r.inbox.processor != nil { // A new partner's handler must exist before its first event.
			r.inbox.processor.RetainPartners(cfg.InboxPartners())
			r.inbox.processor.SetPartnerHandlers(handlers)
			r.inbox.setOwnPartners(cfg)
		}
		r.savePartners(context.Background(), cfg)
		r.inbox.setReceiver(receiver, cfg)
	}
	return nil
}
