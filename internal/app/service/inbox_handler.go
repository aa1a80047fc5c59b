package service

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/rs/zerolog"

	"github.com/cdc-relay/cdc-relay/inbox"
	"github.com/cdc-relay/cdc-relay/internal/config"
)

// newInboxHandler returns a handler of inbound events, or nil if the settings name none. The handler follows changes of
// its secrets file.
func newInboxHandler(
	cfg *config.Config, settings config.Handler, tenants inbox.TenantSecrets, log zerolog.Logger,
) (inbox.Handler, error) {
	handler, err := cfg.InboxHandler(settings, tenants)
	if function, hasNoTimeout := handler.(inbox.SQLHandler); hasNoTimeout {
		return limitedFunction{function}, err
	}
	if err != nil || settings.URL == "" || settings.SecretsFile == "" {
		return handler, err
	}
	rotating := &rotatingHandler{cfg: cfg, tenants: tenants, log: log, settings: settings, handler: handler}
	rotating.current() // After a reload, the settings of the common handler still have the secrets of the start.
	return rotating, nil
}

// newPartnerHandlers returns the handler of each partner that has one. That includes the common handler, which needs
// the current presets and secrets of its partners.
func newPartnerHandlers(
	cfg *config.Config, tenants inbox.TenantSecrets, log zerolog.Logger,
) (map[string]inbox.PartnerHandler, error) {
	common, err := newInboxHandler(cfg, cfg.Inbox.Processing.Handler, tenants, log)
	if err != nil {
		return nil, err
	}
	handlers := make(map[string]inbox.PartnerHandler)
	for _, p := range cfg.Inbox.Partners {
		handler, err := newInboxHandler(cfg, p.Handler, tenants, log.With().Str("partner", p.Name).Logger())
		if err != nil {
			return nil, fmt.Errorf("create the handler of partner %s: %w", p.Name, err)
		}
		if handler != nil {
			handlers[p.Name] = inbox.PartnerHandler{Handler: handler, NoTransaction: p.Handler.URL != ""}
		} else if cfg.Inbox.Processing.Handler.URL != "" {
			handlers[p.Name] = inbox.PartnerHandler{Handler: common, NoTransaction: true}
		}
	}
	return handlers, nil
}

// limitedFunction gives a function the default of handler.timeout. Unlike a configured one, that costs no statement.
type limitedFunction struct{ inbox.SQLHandler }

// Unwrap tells the processor which function this is.
func (f limitedFunction) Unwrap() inbox.Handler { return f.SQLHandler }

// Handle implements inbox.Handler.
func (f limitedFunction) Handle(ctx context.Context, tx pgx.Tx, e inbox.Event) (inbox.Answer, error) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Minute)
	defer cancel()
	return f.SQLHandler.Handle(ctx, tx, e)
}

// rotatingHandler reads the file for each event, because a serverless worker has no timer between events.
type rotatingHandler struct {
	cfg     *config.Config
	tenants inbox.TenantSecrets
	log     zerolog.Logger

	mu       sync.Mutex
	settings config.Handler
	handler  inbox.Handler
	logged   string // the last error, so that it is logged only once
}

// Handle implements inbox.Handler.
func (r *rotatingHandler) Handle(ctx context.Context, tx pgx.Tx, e inbox.Event) (inbox.Answer, error) {
	return r.current().Handle(ctx, tx, e)
}

// Unwrap tells the processor which service this is.
func (r *rotatingHandler) Unwrap() inbox.Handler { return r.current() }

func (r *rotatingHandler) current() inbox.Handler {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := r.refresh(); err == nil {
		r.logged = ""
	} else if err.Error() != r.logged {
		r.logged = err.Error()
		r.log.Error().Err(err).Msg("changed secrets are invalid; the inbox handler keeps the old ones")
	}
	return r.handler
}

// refresh replaces the handler if its secrets have changed.
func (r *rotatingHandler) refresh() error {
	secrets, err := r.settings.RereadSecrets()
	if err != nil || slices.Equal(secrets, r.settings.Secrets) {
		return err
	}
	settings := r.settings
	settings.Secrets = secrets
	handler, err := r.cfg.InboxHandler(settings, r.tenants)
	if err == nil {
		r.settings, r.handler = settings, handler
	}
	return err
}
