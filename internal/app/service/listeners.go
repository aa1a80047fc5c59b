package service

import (
	"cmp"
	"context"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/errgroup"

	"github.com/cdc-relay/cdc-relay/internal/app/wiring"
	"github.com/cdc-relay/cdc-relay/internal/lib/listener"
	"github.com/cdc-relay/cdc-relay/internal/lib/redact"
	"github.com/cdc-relay/cdc-relay/internal/relay/topic"
	"github.com/cdc-relay/cdc-relay/internal/store/destination"
	"github.com/cdc-relay/cdc-relay/internal/store/sharding"
	"github.com/cdc-relay/cdc-relay/internal/web/admin"
	"github.com/cdc-relay/cdc-relay/internal/web/portal"
)

// listeners belong to the process, not to a part of it: they open before the first connection to the database, stay
// open through reshards, and close after all other work. Each is nil unless it is configured.
type listeners struct {
	inbox, portal, admin *listener.Listener
}

// all returns the open listeners in the order in which they close. The probes answer until the end.
func (l listeners) all() (open []*listener.Listener) {
	for _, one := range []*listener.Listener{l.inbox, l.portal, l.admin} {
		if one != nil {
			open = append(open, one)
		}
	}
	return open
}

// haveHandlers reports whether every listener serves more than probes.
func (l listeners) haveHandlers() bool {
	for _, one := range l.all() {
		if !one.HasHandler() {
			return false
		}
	}
	return true
}

// responseGrace lets requests to the portal and the API finish, since a response may have the only copy of a secret.
const responseGrace = 2 * time.Second

func (s *service) openListeners() (err error) {
	open := func(address string, o listener.Options) (l *listener.Listener) {
		if address == "" || err != nil {
			return nil
		}
		if l, err = listener.Open(address, o); err == nil {
			s.log.Info().Stringer("on", l.Addr()).Str("for", o.Name).Msg("listening")
		}
		return l
	}
	s.listeners.admin = open(s.cfg.Admin.Listen, listener.Options{
		Name: "admin", ReadTimeout: 30 * time.Second, WriteTimeout: 2 * time.Minute, MaxHeaderBytes: 64 << 10,
		Grace:    responseGrace,
		Starting: func(hold http.Handler) http.Handler { return admin.StartingHandler(s.probeOptions(), hold) },
	})
	s.listeners.inbox = open(s.cfg.Inbox.Listen, listener.Options{
		Name: "inbound webhooks", ReadTimeout: 30 * time.Second, WriteTimeout: time.Minute, MaxHeaderBytes: 64 << 10,
		Grace: s.cfg.ShutdownTimeout,
	})
	s.listeners.portal = open(s.cfg.Portal.Listen, listener.Options{
		Name: "the portal", ReadTimeout: portal.TransferTimeout, WriteTimeout: portal.TransferTimeout,
		MaxHeaderBytes: 32 << 10, Grace: responseGrace, Starting: portal.StartingHandler,
	})
	return err
}

// serveDuring serves the listeners until work has returned, and at least for shutdown_delay after the process began to
// stop. Load balancers use that time to send new requests elsewhere.
func (s *service) serveDuring(ctx context.Context, work func(context.Context) error) error {
	servers, running := errgroup.WithContext(ctx)
	for _, l := range s.listeners.all() {
		servers.Go(l.Serve)
	}
	running, stop := context.WithCancel(running)
	delay := make(chan (<-chan time.Time), 1)
	context.AfterFunc(running, func() { delay <- time.After(s.drainListeners()) })
	err := work(running)
	stop()
	<-<-delay
	s.closeListeners()
	return cmp.Or(servers.Wait(), err)
}

// drainListeners fails the readiness probes, and returns how long requests may still arrive.
func (s *service) drainListeners() time.Duration {
	s.stopping.Store(true)
	open := s.listeners.all()
	for _, l := range open {
		l.Drain()
	}
	if s.cfg.ShutdownDelay == 0 || len(open) == 0 || !s.listeners.haveHandlers() {
		return 0
	}
	s.log.Info().Dur("delay", s.cfg.ShutdownDelay).Msg("stopping: the listeners stay open for shutdown_delay")
	return s.cfg.ShutdownDelay
}

func (s *service) closeListeners() {
	for _, l := range s.listeners.all() {
		if !l.Close() && l == s.listeners.inbox {
			s.log.Warn().Msg("shutdown_timeout expired; partners must resend the webhooks that got no response")
		}
	}
}

// probeOptions returns the options of the admin listener that need no database.
func (s *service) probeOptions() admin.Options {
	return admin.Options{
		Credentials: s.credentials.current, Ready: s.readiness, Traffic: s.trafficReadiness, Version: s.version,
		Now: s.clock.Now, Metrics: prometheus.Gatherers{s.registry, &s.relayMetrics}, Log: s.log,
	}
}

// serveAdmin gives the admin listener a handler for the current shards.
func (s *service) serveAdmin() error {
	if s.listeners.admin == nil {
		return nil
	}
	s.replacingAdmin.Lock()
	defer s.replacingAdmin.Unlock()
	redactor, err := redact.New(s.cfg.Admin.Redact)
	if err != nil {
		return err
	}
	if s.activity == nil { // The subscription ends with the process.
		s.activity, _ = s.topics.Subscribe(append(topic.Activity(), topicInboxRows)...)
	}
	o := s.probeOptions()
	o.Changed = s.activity
	o.Ops, o.Redactor, o.PortalLinks = s.operator.Load(), redactor, wiring.PortalLinks(s.cfg.Portal)
	s.listeners.admin.Handle(admin.Handler(o))
	return nil
}

func (s *service) servePortal(ctx context.Context) {
	if s.listeners.portal == nil {
		return
	}
	db := s.database(s.watching, sharding.Shard{})
	s.listeners.portal.Handle(portal.Handler(wiring.Portal(s.cfg, db, s.version, s.log)))
	if s.cfg.Portal.AllowPrivateNetworks {
		s.log.Warn().Msg("portal.allow_private_networks lets customers send requests into your network")
	}
	unlisted, err := wiring.DynamicDestinations(s.cfg, db).Unlisted(ctx, s.cfg.Portal.Catalog())
	if err != nil && ctx.Err() == nil {
		s.log.Warn().Err(err).Msg("could not compare the endpoints with portal.event_types")
	}
	for _, u := range unlisted {
		s.log.Warn().Str("hint", destination.UnlistedHint).Msg(u.String())
	}
}

// logServing logs the listeners at the end of the start.
func (s *service) logServing() {
	if l := s.listeners.admin; l != nil {
		s.log.Info().Stringer("address", l.Addr()).Bool("token", len(s.credentials.current().Tokens) > 0).
			Msg("serving the admin page, the API and the metrics")
	}
	if l := s.listeners.portal; l != nil {
		s.log.Info().Stringer("address", l.Addr()).Str("url", s.cfg.Portal.BaseURL()).Msg("serving the portal")
	}
	if l := s.listeners.inbox; l != nil {
		s.log.Info().Stringer("address", l.Addr()).Int("partners", len(s.cfg.Inbox.Partners)).
			Bool("processing", s.inbox.processor != nil).Msg("receiving webhooks")
	}
}
