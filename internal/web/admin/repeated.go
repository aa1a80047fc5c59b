package admin

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"slices"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/lib/backoff"
	"github.com/cdc-relay/cdc-relay/internal/operator"
	"github.com/cdc-relay/cdc-relay/internal/store/idempotency"
	"github.com/cdc-relay/cdc-relay/internal/web/once"
)

// serveOnce serves a request, unless its caller's credential has used the key before.
func (s *site) serveOnce(r *request, key, content string, serve handler) error {
	keyed := idempotency.Request{Owner: "admin " + r.caller.Credential(), Key: key, Content: content}
	server := once.Server{Keys: s.Ops.IdempotencyKeys(), Log: s.Log}
	return server.Serve(r.Context(), r.w, keyed, func(ctx context.Context, w http.ResponseWriter) error {
		recorded := *r
		recorded.Request, recorded.w = r.WithContext(ctx), w
		return serve(&recorded)
	})
}

// withIdempotencyKey honours that header in a request to the API.
func (s *site) withIdempotencyKey(serve handler) handler {
	return func(r *request) error {
		key, err := once.Key(r.Request)
		if err != nil {
			return err
		}
		if key == "" {
			return serve(r)
		}
		body, err := io.ReadAll(io.LimitReader(r.Body, maxBodyBytes+1))
		if err != nil {
			return operator.Invalidf("the body: %v", err)
		}
		r.Body = io.NopCloser(bytes.NewReader(body))
		return s.serveOnce(r, key, once.Content(r.Request, body), serve)
	}
}

// formKeyField is a hidden field of each form. Its value is new each time a page is rendered.
const formKeyField = "idempotency_key"

// previewForms change nothing, so they always get a fresh answer.
var previewForms = []string{"POST /events/request", "POST /replays/plan", "POST /replays/estimate"}

// withFormKey lets a form act once, however often it is sent. A browser shows only the response to the last click, so a
// repetition waits for the first request's response.
//
// The forms of a page share one key, and a user may go back and correct a field. So the values are part of the key.
func (s *site) withFormKey(show handler) handler {
	const pollInterval = 100 * time.Millisecond
	return func(r *request) error {
		hasKey := r.PostFormValue(formKeyField) != ""
		key := once.Content(r.Request, []byte(r.PostForm.Encode()))
		r.Form.Del(formKeyField) // Handlers refuse the fields that they don't know.
		r.PostForm.Del(formKeyField)
		if !hasKey || slices.Contains(previewForms, r.Pattern) {
			return show(r)
		}
		for {
			err := s.serveOnce(r, key, "", show)
			if !errors.Is(err, idempotency.ErrRunning) || backoff.Sleep(r.Context(), pollInterval) != nil {
				return err
			}
		}
	}
}
