package outboxtable

import (
	"context"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/postgres/catalog"
)

// OtherRows returns the indexes of the ids whose rows are not those that have got their stamps.
func (t Table) OtherRows(ctx context.Context, q catalog.Querier, ids, stamps []string) ([]int, error) {
	table, err := catalog.Read(ctx, q, t.Name)
	if err != nil {
		return nil, err
	}
	column, kind := NewReader(t, table).ID()
	return postgres.Select(ctx, q, "compare the stamps of rows of "+t.Name.String(), pgx.RowTo[int],
		`SELECT u.n - 1 FROM unnest($1::text[], $2::text[]) WITH ORDINALITY AS u (id, stamp, n)
		WHERE EXISTS (SELECT FROM `+t.Rows()+` WHERE `+column+` = u.id::`+kind+` AND `+t.Stamps(table).Differ("u.stamp")+`)`,
		ids, stamps)
}
