// Package once gives the repetition of an HTTP request the response of its first success, for the admin listener and
// the portal. See https://datatracker.ietf.org/doc/draft-ietf-httpapi-idempotency-key-header/.
package once

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"regexp"

	"github.com/rs/zerolog"

	"github.com/cdc-relay/cdc-relay/internal/store/idempotency"
)

// ErrInvalidKey is the error of a header that doesn't have one key.
var ErrInvalidKey = errors.New("the header Idempotency-Key must have one key of 1 to 255 visible ASCII characters")

// The draft puts a key in quotes, and most clients don't.
var keySyntax = regexp.MustCompile(`^(?:"([ !#-~]{1,255})"|([ !#-~]{1,255}))$`)

// Key returns the Idempotency-Key of a POST; "" if there is none.
func Key(r *http.Request) (string, error) {
	values := r.Header.Values("Idempotency-Key")
	if len(values) == 0 || r.Method != http.MethodPost {
		return "", nil
	}
	found := keySyntax.FindStringSubmatch(values[0])
	if found == nil || len(values) > 1 {
		return "", ErrInvalidKey
	}
	return found[1] + found[2], nil
}

// Content returns the parts of a request that a repetition must share.
func Content(r *http.Request, body []byte) string { return r.URL.RequestURI() + "\n" + string(body) }

// Refusal is the response to an error of this package. Its code is the same in both APIs.
type Refusal struct {
	Cause  error
	Status int
	Code   string
}

// Refusals has the errors of Key and Serve that are the caller's concern.
var Refusals = []Refusal{
	{ErrInvalidKey, http.StatusBadRequest, "idempotency_key_invalid"},
	{idempotency.ErrRunning, http.StatusConflict, "idempotency_key_in_use"},
	{idempotency.ErrAnswerGone, http.StatusGone, "idempotency_answer_gone"},
	{idempotency.ErrOtherRequest, http.StatusUnprocessableEntity, "idempotency_key_reused"},
}

// Handler writes the response of a success, or returns an error.
type Handler = func(context.Context, http.ResponseWriter) error

// Server serves requests that have a key.
type Server struct {
	Keys idempotency.Store
	Log  zerolog.Logger
}

// Serve writes the response of handle, or the one that is stored for the request. With an error, it writes nothing.
func (s Server) Serve(ctx context.Context, w http.ResponseWriter, r idempotency.Request, handle Handler) error {
	result, err := s.Keys.Once(ctx, r, func(ctx context.Context) ([]byte, error) {
		recorded := &recorder{head: head{Status: http.StatusOK, Header: http.Header{}}}
		if err := handle(ctx, recorded); err != nil {
			return nil, err
		}
		text, err := json.Marshal(recorded.head)
		return fmt.Appendf(text, "\n%s", &recorded.body), err
	})
	if err != nil {
		return err
	}
	if result.Unsaved != nil {
		s.Log.Warn().Err(result.Unsaved).Msg("a request has succeeded, but its repetition would act again")
	}
	text, body, _ := bytes.Cut(result.Answer, []byte("\n"))
	var h head
	if err := json.Unmarshal(text, &h); err != nil {
		return fmt.Errorf("read a stored response: %w", err)
	}
	maps.Copy(w.Header(), h.Header)
	if result.IsRepeat {
		w.Header().Set("Idempotent-Replayed", "true")
	}
	w.WriteHeader(h.Status)
	_, _ = w.Write(body) // It fails if the client is gone.
	return nil
}

// head is the first line of a stored answer, as JSON. The body follows it.
type head struct {
	Status int
	Header http.Header
}

// recorder keeps a response in memory.
type recorder struct {
	head head
	body bytes.Buffer
}

func (r *recorder) Header() http.Header         { return r.head.Header }
func (r *recorder) WriteHeader(status int)      { r.head.Status = status }
func (r *recorder) Write(b []byte) (int, error) { return r.body.Write(b) }
