package portal

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/lib/parse"
	"github.com/cdc-relay/cdc-relay/internal/operator/portallink"
	"github.com/cdc-relay/cdc-relay/internal/web/portal/account"
)

const (
	apiPrefix      = "/api/v1/portal"
	requestTimeout = 20 * time.Second
	maxBodyBytes   = 32 << 10
)

var errReadOnly = errors.New("this link is read-only")

// api authenticates and answers the requests below apiPrefix.
type api struct {
	Options
	limits *limits
}

// request is an authenticated request.
type request struct {
	*http.Request
	account  account.Account
	session  session
	endpoint string // It is the id from the path.
	body     []byte
	release  func() // It ends the request's turn at the database early.
}

// session describes the access of a link.
type session struct {
	portallink.Grant
	ExpiresAt    time.Time         `json:"expires_at"`
	EventTypes   map[string]string `json:"event_types,omitempty"`
	MaxEndpoints int               `json:"max_endpoints"`
	Filters      bool              `json:"filters"`

	PayloadVersions   []string `json:"payload_versions,omitempty"` // the oldest first
	SourceAddresses   []string `json:"source_addresses,omitempty"`
	ClientCertificate string   `json:"client_certificate,omitempty"`
}

// problem is the body of an error response.
type problem struct {
	Error string `json:"error"`
}

func newAPI(o Options) *api { return &api{Options: o, limits: newLimits()} }

func (a *api) register(mux *http.ServeMux) {
	for pattern, handle := range routes {
		method, path, _ := strings.Cut(pattern, " ")
		mux.HandleFunc(method+" "+apiPrefix+path, func(w http.ResponseWriter, r *http.Request) {
			result, err := a.serve(w, r, handle)
			file, isFile := result.(download)
			if err == nil && isFile {
				err = a.serveDownload(w, r, file)
			}
			if err != nil {
				a.writeError(w, r, err)
			} else if !isFile {
				writeJSON(w, http.StatusOK, result)
			}
		})
	}
	mux.HandleFunc("/api/", func(w http.ResponseWriter, _ *http.Request) {
		writeJSON(w, http.StatusNotFound, problem{"no such resource"})
	})
}

func (a *api) serve(w http.ResponseWriter, r *http.Request, handle handler) (any, error) {
	scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	if !strings.EqualFold(scheme, "Bearer") {
		return nil, portallink.ErrInvalid
	}
	grant, expires, err := a.Links.Verify(strings.TrimSpace(token))
	if err != nil {
		return nil, err
	}
	cost := 1
	if r.Method != http.MethodGet && r.Method != http.MethodHead {
		if cost = actionCost; grant.ReadOnly {
			return nil, errReadOnly
		}
	}
	// The body is read first, so that a slow client doesn't hold a turn at the database.
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxBodyBytes))
	if err != nil {
		return nil, account.InvalidError(fmt.Sprintf("the body is cut short or over the limit of %d bytes", maxBodyBytes))
	}
	ctx, cancel := context.WithTimeout(r.Context(), requestTimeout)
	defer cancel()
	release, err := a.limits.admit(ctx, grant.Tenant, cost, a.Links.Now())
	if err != nil {
		return nil, err
	}
	defer release()
	return handle(ctx, request{
		Request: r, account: account.New(&a.Accounts, grant), endpoint: r.PathValue("endpoint"), body: body,
		session: session{Grant: grant, ExpiresAt: expires}, release: release,
	})
}

// withBody passes the JSON body, which may be empty, to a handler.
func withBody[T any](handle func(context.Context, request, T) (any, error)) handler {
	return func(ctx context.Context, r request) (any, error) {
		var body T
		text, err := parse.Text(r.body)
		if err != nil {
			return nil, account.InvalidError("the body is not valid: " + err.Error())
		}
		decoder := json.NewDecoder(bytes.NewReader(text))
		decoder.DisallowUnknownFields()
		if err := decoder.Decode(&body); err != nil && !errors.Is(err, io.EOF) {
			return nil, account.InvalidError("the body is not valid: " + parse.ExplainJSON(err))
		}
		return handle(ctx, r, body)
	}
}

// writeError shows only errors that are meant for customers, and logs the others.
func (a *api) writeError(w http.ResponseWriter, r *http.Request, err error) {
	status, text := http.StatusServiceUnavailable, err.Error()
	switch {
	case errors.Is(err, portallink.ErrInvalid), errors.Is(err, portallink.ErrExpired):
		w.Header().Set("WWW-Authenticate", "Bearer")
		status = http.StatusUnauthorized
	case errors.Is(err, errTooManyRequests), errors.Is(err, errExporting):
		w.Header().Set("Retry-After", "1")
		status = http.StatusTooManyRequests
	case errors.Is(err, errReadOnly):
		status = http.StatusForbidden
	case errors.Is(err, account.ErrNotFound):
		status = http.StatusNotFound
	case errors.As(err, new(account.InvalidError)):
		status = http.StatusBadRequest
	case errors.As(err, new(account.StateError)):
		status = http.StatusConflict
	default:
		text = "the service is not available at the moment; please try again"
		a.logFailure(r, err)
	}
	writeJSON(w, status, problem{text})
}

func (a *api) logFailure(r *http.Request, err error) {
	if r.Context().Err() == nil {
		a.Log.Error().Err(err).Str("route", r.Pattern).Msg("a request to the portal failed")
	}
}

func writeJSON(w http.ResponseWriter, status int, v any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(v) // It fails if the client is gone.
}
