package admin

import (
	"cmp"
	"io"
	"iter"

	"github.com/cdc-relay/cdc-relay/internal/lib/export"
)

// serveExport sends rows as a file, for the API and for the page. The request must have read its filter. serveExport
// returns an error only if it has sent nothing.
func serveExport[T any](s *site, r *request, name string, columns []export.Column[T], rows iter.Seq2[T, error]) error {
	format := export.CSV
	r.check("format", format.Set(cmp.Or(r.text("format"), string(format))))
	if err := r.checkValues(r.URL.Query()); err != nil {
		return err
	}
	r.w.Header()["Cdc-Relay-Warning"] = r.warnings
	write := func(w io.Writer) error {
		_, err := export.Write(w, format, columns, rows)
		return err
	}
	return export.Serve(r.w, name, format, write, func(err error) {
		s.Log.Warn().Err(err).Str("path", r.URL.Path).Msg("admin: an export broke off")
	})
}
