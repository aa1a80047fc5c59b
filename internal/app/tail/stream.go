package tail

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/jackc/pgerrcode"
	"golang.org/x/sync/errgroup"

	"github.com/cdc-relay/cdc-relay/decoder"
	"github.com/cdc-relay/cdc-relay/internal/app/wiring"
	"github.com/cdc-relay/cdc-relay/internal/config"
	"github.com/cdc-relay/cdc-relay/internal/lib/hint"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/provision"
	"github.com/cdc-relay/cdc-relay/internal/relay/replication"
)

// stream reads the events that are committed after it starts.
type stream struct {
	cfg         *config.Config
	pool        *postgres.Pool
	publication string
	additional  []string // further publications to read
	sources     decoder.Sources
	listening   func()
}

// read calls each for every event until ctx ends. waiting is the number of events queued behind it.
func (s *stream) read(ctx context.Context, each func(ctx context.Context, e *outbox.Event, waiting int) error) error {
	connection, err := wiring.Replication(s.cfg)
	if err != nil {
		return err
	}
	slot := s.publication
	if !strings.HasPrefix(slot, provision.TailPrefix) {
		slot = uniqueName()
	}
	events := make(chan *outbox.Event, 256)
	parts, reading := errgroup.WithContext(ctx)
	parts.Go(func() error {
		return replication.Reread(reading, replication.RereadOptions{
			Config: connection, Slot: slot, Temporary: true, Publication: s.publication, Sources: s.sources,
			Database: s.pool, Additional: s.additional, Until: math.MaxUint64, Events: events, Began: s.listening,
		})
	})
	parts.Go(func() error {
		for e := range events {
			if err := each(reading, e, len(events)); err != nil {
				return err
			}
		}
		return nil
	})
	if err := parts.Wait(); err != nil && ctx.Err() == nil {
		return explainRights(err)
	}
	return nil
}

// explainRights adds a hint for separate roles: only the owner can publish a table, and only the relay's role can
// stream it.
func explainRights(err error) error {
	if postgres.Code(err) != pgerrcode.InsufficientPrivilege {
		return err
	}
	return hint.Wrap(err, "use both roles: set CDC_RELAY_DATABASE_URL to the table's owner, "+
		"and CDC_RELAY_DATABASE_REPLICATION_URL to a role with REPLICATION")
}

// withPublication publishes tables while use runs. It also drops the publications that killed commands have left.
func withPublication(
	ctx context.Context, pool *postgres.Pool, tables []string, use func(publication string) error,
) (err error) {
	if forgotten, err := provision.ForgottenTails(ctx, pool, time.Minute); err == nil {
		// cdc-relay teardown reports the error.
		_ = provision.Teardown(ctx, pool, forgotten)
	}
	// Logical messages need no table.
	name, forTables := uniqueName(), ""
	if len(tables) > 0 {
		forTables = "FOR TABLE " + strings.Join(tables, ", ")
	}
	const create = `CREATE PUBLICATION %s %s WITH (publish = 'insert', publish_via_partition_root = true)`
	err = postgres.Exec(ctx, pool, "publish "+provision.ShortList(tables)+" temporarily",
		fmt.Sprintf(create, name, forTables))
	if code := postgres.Code(err); code == pgerrcode.UndefinedTable || code == pgerrcode.InvalidSchemaName {
		return hint.Wrap(err, "cdc-relay init creates the table; for an existing one, set its exact name in the config")
	}
	if err != nil {
		return explainRights(err)
	}
	defer func() {
		ending, cancel := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second)
		defer cancel()
		_, dropErr := pool.Exec(ending, `DROP PUBLICATION IF EXISTS `+name)
		err = errors.Join(err, dropErr)
	}()
	return use(name)
}

// uniqueName returns a name for a slot or a publication. provision.ForgottenTails reads its age from it.
func uniqueName() string {
	return fmt.Sprintf("%s%d_%012x", provision.TailPrefix, time.Now().Unix(), rand.Int64N(1<<48))
}
