package admin

import (
	"errors"
	"net/http"

	"github.com/cdc-relay/cdc-relay/inbox"
	"github.com/cdc-relay/cdc-relay/internal/lib/hint"
	"github.com/cdc-relay/cdc-relay/internal/operator"
	"github.com/cdc-relay/cdc-relay/internal/operator/redacted"
	"github.com/cdc-relay/cdc-relay/internal/reconcile"
	"github.com/cdc-relay/cdc-relay/internal/store/deadletter"
	"github.com/cdc-relay/cdc-relay/internal/store/destination"
	"github.com/cdc-relay/cdc-relay/internal/store/erasure"
	"github.com/cdc-relay/cdc-relay/internal/store/eventsearch"
	"github.com/cdc-relay/cdc-relay/internal/store/inboxtenant"
	"github.com/cdc-relay/cdc-relay/internal/store/receipt"
	"github.com/cdc-relay/cdc-relay/internal/store/replay"
	"github.com/cdc-relay/cdc-relay/internal/store/replay/saved"
	"github.com/cdc-relay/cdc-relay/internal/web/once"
)

// problem is the body of an error response. Programs rely on its code, and openapi.json lists all codes.
type problem struct {
	Code  string `json:"code"`
	Error string `json:"error"`
	Hint  string `json:"mend,omitempty"`
}

// The codes that no single error has.
const (
	codeInvalid      = "invalid_request"
	codeUnauthorized = "unauthorized"
	codeForbidden    = "forbidden"
	codeNoRoute      = "route_not_found"
	codeUnavailable  = "unavailable"
)

var errNoInbox = errors.New("the inbox is disabled: inbox.listen is empty")

// knownErrors have their own codes. The first match counts.
var knownErrors = []struct {
	cause  error
	status int
	code   string
}{
	{replay.ErrNoSource, http.StatusBadRequest, codeInvalid},
	{replay.ErrNoDeliveryLog, http.StatusBadRequest, "delivery_log_disabled"},
	{replay.ErrNoDeliveryTimes, http.StatusBadRequest, codeInvalid},
	{operator.ErrNoDynamic, http.StatusBadRequest, "dynamic_destinations_disabled"},
	{operator.ErrUnknownEventType, http.StatusBadRequest, "unknown_event_type"},

	{redacted.ErrRedactedField, http.StatusForbidden, "redacted"},
	{redacted.ErrRedactedKey, http.StatusForbidden, "redacted"},

	{errNoInbox, http.StatusNotFound, "inbox_disabled"},
	{deadletter.ErrNotFound, http.StatusNotFound, "not_found"},
	{inbox.ErrNotFound, http.StatusNotFound, "not_found"},
	{replay.ErrNotFound, http.StatusNotFound, "not_found"},
	{saved.ErrNotFound, http.StatusNotFound, "not_found"},
	{receipt.ErrNotFound, http.StatusNotFound, "not_found"},
	{destination.ErrNotFound, http.StatusNotFound, "not_found"},
	{operator.ErrUnknownDestination, http.StatusNotFound, "not_found"},
	{operator.ErrUnknownEntity, http.StatusNotFound, "not_found"},
	{redacted.ErrUnknownEvent, http.StatusNotFound, "not_found"},
	{inboxtenant.ErrUnknown, http.StatusNotFound, "not_found"},
	{reconcile.ErrUnknownOutbox, http.StatusNotFound, "not_found"},
	{erasure.ErrNoMatch, http.StatusNotFound, "not_found"},
	{erasure.ErrOnlyInbound, http.StatusNotFound, "not_found"},

	{saved.ErrExists, http.StatusConflict, "already_exists"},
	{destination.ErrExists, http.StatusConflict, "already_exists"},
	{inboxtenant.ErrExists, http.StatusConflict, "already_exists"},
	{erasure.ErrAmbiguous, http.StatusConflict, "ambiguous"},
	{erasure.ErrSeveralTenants, http.StatusConflict, "ambiguous"},
	{erasure.ErrUnknownTenant, http.StatusConflict, "ambiguous"},
	{operator.ErrAmbiguousEntity, http.StatusConflict, "ambiguous"},
	{erasure.ErrChanged, http.StatusConflict, "selection_changed"},
	{reconcile.ErrOtherRows, http.StatusConflict, "selection_changed"},
	{saved.ErrNoSlot, http.StatusConflict, "no_slot"},
	{operator.ErrStatic, http.StatusConflict, "static_destination"},
	{inbox.ErrBusy, http.StatusConflict, "event_busy"},
	{inbox.ErrSettled, http.StatusConflict, "event_settled"},

	{operator.ErrChanged, http.StatusPreconditionFailed, "precondition_failed"},
}

// explain returns the status and the body of an error response.
func explain(err error) (int, problem) {
	status, code := classify(err)
	p := problem{Code: code, Error: err.Error(), Hint: hint.Of(err)}
	if code == codeUnavailable && errors.Is(err, eventsearch.ErrTooSlow) {
		p.Hint = "try again, with a smaller limit; the id of the outbox needs an index"
	}
	return status, p
}

func classify(err error) (status int, code string) {
	// An unknown name is a mistake in a filter, and a missing resource in a path.
	isInvalid := errors.As(err, new(operator.InvalidError)) ||
		errors.As(err, new(*replay.RangeError)) || errors.As(err, new(*replay.ElsewhereError))
	for _, known := range knownErrors {
		if errors.Is(err, known.cause) && (!isInvalid || known.status == http.StatusBadRequest) {
			return known.status, known.code
		}
	}
	for _, refusal := range once.Refusals {
		if errors.Is(err, refusal.Cause) {
			return refusal.Status, refusal.Code
		}
	}
	if isInvalid {
		return http.StatusBadRequest, codeInvalid
	}
	return http.StatusServiceUnavailable, codeUnavailable
}
