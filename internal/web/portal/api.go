package portal

import (
	"bytes"
	"context"
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/lib/parse"
	"github.com/cdc-relay/cdc-relay/internal/operator"
	"github.com/cdc-relay/cdc-relay/internal/operator/portallink"
	"github.com/cdc-relay/cdc-relay/internal/store/idempotency"
	"github.com/cdc-relay/cdc-relay/internal/web/once"
	"github.com/cdc-relay/cdc-relay/internal/web/portal/account"
)

const (
	apiPrefix      = "/api/v1/portal"
	requestTimeout = 20 * time.Second
	maxBodyBytes   = 32 << 10
)

//go:embed openapi.json
var openAPI []byte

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
	deadline time.Time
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

func newAPI(o Options) *api { return &api{Options: o, limits: newLimits()} }

func (a *api) register(mux *http.ServeMux) {
	for pattern, handle := range routes {
		method, path, _ := strings.Cut(pattern, " ")
		mux.HandleFunc(method+" "+apiPrefix+path, func(w http.ResponseWriter, r *http.Request) {
			if err := a.serve(w, r, handle); err != nil {
				a.writeError(w, r, err)
			}
		})
	}
	mux.HandleFunc("GET "+apiPrefix+"/openapi.json", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_, _ = w.Write(openAPI) // It fails if the client is gone.
	})
	mux.HandleFunc("/api/", func(w http.ResponseWriter, _ *http.Request) {
		writeJSON(w, http.StatusNotFound, problem{codeNoRoute, "no such resource"})
	})
}

// serve returns an error only if it has sent nothing.
func (a *api) serve(w http.ResponseWriter, httpRequest *http.Request, handle handler) error {
	r, err := a.admit(w, httpRequest)
	if err != nil {
		return err
	}
	defer r.release()
	key, err := once.Key(httpRequest)
	if err != nil {
		return err
	}
	respond := func(ctx context.Context, w http.ResponseWriter) error { return a.respond(ctx, w, r, handle) }
	if key == "" {
		return respond(r.Context(), w)
	}
	// All links of a tenant share its keys, since a link may expire between a request and its retry.
	keyed := idempotency.Request{
		Owner: "portal " + r.session.Tenant + "\n" + a.Links.Secret, Key: key, Content: once.Content(r.Request, r.body),
	}
	return once.Server{Keys: a.Accounts.Operator.IdempotencyKeys(), Log: a.Log}.Serve(r.Context(), w, keyed, respond)
}

// admit checks the link of a request, reads its body, and waits for its turn.
func (a *api) admit(w http.ResponseWriter, r *http.Request) (request, error) {
	scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	if !strings.EqualFold(scheme, "Bearer") {
		return request{}, portallink.ErrInvalid
	}
	grant, expires, err := a.Links.Verify(strings.TrimSpace(token))
	if err != nil {
		return request{}, err
	}
	cost := 1
	if r.Method != http.MethodGet && r.Method != http.MethodHead {
		if cost = actionCost; grant.ReadOnly {
			return request{}, errReadOnly
		}
	}
	// The body is read first, so that a slow client doesn't hold a turn at the database.
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxBodyBytes))
	if err != nil {
		const mistake = "the body is cut short or over the limit of %d bytes"
		return request{}, account.InvalidError(fmt.Sprintf(mistake, maxBodyBytes))
	}
	deadline := time.Now().Add(requestTimeout)
	ctx, cancel := context.WithDeadline(r.Context(), deadline)
	defer cancel()
	release, err := a.limits.admit(ctx, grant.Tenant, cost, a.Links.Now())
	return request{
		Request: r, account: account.New(&a.Accounts, grant), endpoint: r.PathValue("endpoint"), body: body,
		session: session{Grant: grant, ExpiresAt: expires}, release: release, deadline: deadline,
	}, err
}

// respond writes the result of a handler, or returns its error.
func (a *api) respond(ctx context.Context, w http.ResponseWriter, r request, handle handler) error {
	ctx, cancel := context.WithDeadline(ctx, r.deadline)
	defer cancel()
	if r.Method == http.MethodPatch || r.Method == http.MethodDelete {
		ctx = operator.WithIfMatch(ctx, r.Header.Values("If-Match"))
	}
	result, err := handle(ctx, r)
	r.release() // A slow client must not hold a turn.
	if err != nil {
		return err
	}
	switch v := result.(type) {
	case download:
		return a.serveDownload(w, r.Request, v)
	case account.Endpoint:
		w.Header().Set("ETag", v.ETag)
	}
	writeJSON(w, http.StatusOK, result)
	return nil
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

func writeJSON(w http.ResponseWriter, status int, v any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(v) // It fails if the client is gone.
}
