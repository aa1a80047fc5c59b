package portal

import (
	"context"
	"io"
	"iter"
	"net/http"

	"github.com/cdc-relay/cdc-relay/internal/lib/export"
	"github.com/cdc-relay/cdc-relay/internal/lib/parse"
	"github.com/cdc-relay/cdc-relay/internal/web/portal/account"
)

// download is the result of a handler whose response is a file. It is sent after the request's own time and turn.
type download struct {
	account.Export
	format export.Format
	tenant string
}

func exportReceipts(ctx context.Context, r request) (any, error) {
	var f account.Filter
	format, bodies := string(export.CSV), "false"
	err := r.readQuery(map[string]any{
		"event_id": &f.EventID, "event_type": &f.EventType, "aggregate_id": &f.AggregateID, "since": &f.Since,
		"until": &f.Until, "format": &format, "bodies": &bodies,
	})
	if err != nil {
		return nil, err
	}
	d := download{tenant: r.session.Tenant}
	if d.format.Set(format) != nil {
		return nil, account.InvalidError("format must be csv or jsonl")
	}
	withBodies, err := parse.Bool(bodies)
	if err != nil {
		return nil, account.InvalidError("bodies must be true or false")
	}
	d.Export, err = r.account.Export(ctx, r.endpoint, f, withBodies)
	return d, err
}

const lacksOlder = "Older deliveries have no type or object on record, so this filter may leave them out."

// serveDownload returns an error only if it has sent nothing.
func (a *api) serveDownload(w http.ResponseWriter, r *http.Request, d download) error {
	ctx := r.Context()
	finish, err := a.limits.beginExport(d.tenant, a.Links.Now())
	if err != nil {
		return err
	}
	defer finish()
	if d.LacksOlder {
		w.Header().Set("Cdc-Relay-Warning", lacksOlder)
	}
	parts := inTurns(d.Parts(ctx), func() (func(), error) { return a.limits.admit(ctx, d.tenant, 0, a.Links.Now()) })
	write := func(out io.Writer) error {
		_, err := export.Write(out, d.format, d.Columns, export.Rows(parts))
		return err
	}
	return export.Serve(w, "deliveries", d.format, write, func(err error) { a.logFailure(r, err) })
}

// inTurns takes a turn at the database for each part. So a slow client holds none, and other requests get theirs.
func inTurns[T any](parts iter.Seq2[T, error], admit func() (release func(), err error)) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		next, stop := iter.Pull2(parts)
		defer stop()
		for {
			release, err := admit()
			if err != nil {
				yield(*new(T), err)
				return
			}
			part, err, exists := next()
			release()
			if !exists || !yield(part, err) {
				return
			}
		}
	}
}
