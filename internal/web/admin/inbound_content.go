package admin

import (
	"cmp"
	"encoding/json"
	"io"
	"strings"

	"github.com/cdc-relay/cdc-relay/internal/lib/export"
	"github.com/cdc-relay/cdc-relay/internal/operator/redacted"
)

// exportInbound serves the export for the API and for the page. It returns an error only if it has sent nothing.
func (s *site) exportInbound(r *request) error {
	filter, format := r.inbound(s.Ops, s.redacted), export.CSV
	r.check("format", format.Set(cmp.Or(r.text("format"), string(format))))
	if err := r.checkValues(r.URL.Query()); err != nil {
		return err
	}
	write := func(w io.Writer) error {
		rows := s.redacted.ExportInbound(r.Context(), filter, r.caller.IsAdmin())
		_, err := export.Write(w, format, redacted.InboundColumns(), rows)
		return err
	}
	return export.Serve(r.w, "inbox", format, write, func(err error) {
		s.Log.Warn().Err(err).Str("path", r.URL.Path).Msg("admin: an export broke off")
	})
}

type correction struct {
	Payload json.RawMessage `json:"payload"`
}

func (a *api) correctInbound(r *request, body correction) (any, error) {
	if len(body.Payload) == 0 || string(body.Payload) == "null" {
		return nil, errEmpty("payload")
	}
	return a.Ops.Inbound.Correct(r.Context(), r.actor(), r.PathValue("id"), body.Payload)
}

func (p *pages) correctInbound(r *request) error {
	r.collectWarnings()
	payload := strings.ReplaceAll(r.PostFormValue("payload"), "\r\n", "\n") // A browser ends the lines of a field so.
	done, err := p.Ops.Inbound.Correct(r.Context(), r.actor(), r.PathValue("id"), []byte(payload))
	message := "The payload is corrected, and the original is kept."
	if done.NeedsRetry() {
		message += " Retry the event to run it."
	}
	for _, warning := range r.warnings {
		message += " Warning: " + warning + "."
	}
	return r.done(err, "/inbox/"+done.ID, message)
}
