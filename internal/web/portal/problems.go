package portal

import (
	"errors"
	"net/http"

	"github.com/cdc-relay/cdc-relay/internal/operator"
	"github.com/cdc-relay/cdc-relay/internal/operator/portallink"
	"github.com/cdc-relay/cdc-relay/internal/web/once"
	"github.com/cdc-relay/cdc-relay/internal/web/portal/account"
)

// problem is the body of an error response. Programs rely on its code, and openapi.json lists all codes.
type problem struct {
	Code  string `json:"code"`
	Error string `json:"error"`
}

// The codes that no single error has.
const (
	codeInvalid     = "invalid_request"
	codeNoRoute     = "route_not_found"
	codeConflict    = "conflict"
	codeUnavailable = "unavailable"
)

var errReadOnly = errors.New("this link is read-only")

// knownErrors have their own codes, and texts that are meant for customers.
var knownErrors = []struct {
	cause  error
	status int
	code   string
}{
	{operator.ErrUnknownEventType, http.StatusBadRequest, "unknown_event_type"},
	{portallink.ErrInvalid, http.StatusUnauthorized, "unauthorized"},
	{portallink.ErrExpired, http.StatusUnauthorized, "link_expired"},
	{errReadOnly, http.StatusForbidden, "forbidden"},
	{account.ErrNotFound, http.StatusNotFound, "not_found"},
	{account.ErrSuspended, http.StatusConflict, "endpoint_suspended"},
	{account.ErrDisabled, http.StatusConflict, "endpoint_disabled"},
	{account.ErrTooMany, http.StatusConflict, "too_many_endpoints"},
	{operator.ErrChanged, http.StatusPreconditionFailed, "precondition_failed"},
	{errTooManyRequests, http.StatusTooManyRequests, "too_many_requests"},
	{errExporting, http.StatusTooManyRequests, "too_many_requests"},
}

func classify(err error) (status int, code string) {
	for _, known := range knownErrors {
		if errors.Is(err, known.cause) {
			return known.status, known.code
		}
	}
	for _, refusal := range once.Refusals {
		if errors.Is(err, refusal.Cause) {
			return refusal.Status, refusal.Code
		}
	}
	switch {
	case errors.As(err, new(account.InvalidError)):
		return http.StatusBadRequest, codeInvalid
	case errors.As(err, new(account.StateError)):
		return http.StatusConflict, codeConflict
	}
	return http.StatusServiceUnavailable, codeUnavailable
}

// writeError shows only errors that are meant for customers, and logs the others.
func (a *api) writeError(w http.ResponseWriter, r *http.Request, err error) {
	status, code := classify(err)
	text := err.Error()
	switch status {
	case http.StatusUnauthorized:
		w.Header().Set("WWW-Authenticate", "Bearer")
	case http.StatusTooManyRequests:
		w.Header().Set("Retry-After", "1")
	case http.StatusServiceUnavailable:
		text = "the service is not available at the moment; please try again"
		a.logFailure(r, err)
	}
	writeJSON(w, status, problem{code, text})
}

func (a *api) logFailure(r *http.Request, err error) {
	if r.Context().Err() == nil {
		a.Log.Error().Err(err).Str("route", r.Pattern).Msg("a request to the portal failed")
	}
}
