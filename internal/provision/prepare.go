package provision

import (
	"context"
	"fmt"

	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/store/systems"
)

// Prepare creates every missing object but the slot. After each step it runs the checks of that stage, and stops at
// the first error. The publication comes before the slot, because decoding needs it at the slot's position.
func Prepare(ctx context.Context, db Database, o Options, report func(Step)) error {
	if err := verify(ctx, db, o, stageServer); err != nil {
		return err
	}
	if err := checkMayPublish(ctx, db, o); err != nil {
		return err
	}
	if err := InitTables(ctx, db, o, report); err != nil {
		return err
	}
	withoutInbox := o
	withoutInbox.Use.Inbox = nil // Each start gets here, and no index finds the inbox's highest number.
	if err := AdvanceSequences(ctx, db, withoutInbox, report); err != nil {
		return err
	}
	if _, err := systems.Note(ctx, db, o.Schema); err != nil {
		return Explain(err, o)
	}
	if err := verify(ctx, db, o, stageTables); err != nil {
		return err
	}
	for _, of := range o.outboxes() {
		done, err := ensureOutbox(ctx, db, of)
		if err != nil {
			return fmt.Errorf("outbox %s: %w", of.Table.Name, Explain(err, of))
		}
		report(done.step(KindOther, "outbox "+of.Table.Name.String()))
	}
	if err := verify(ctx, db, o, stageOutbox); err != nil {
		return err
	}
	done, err := ensurePublication(ctx, db, o)
	if err != nil {
		return fmt.Errorf("publication %s: %w", o.Publication(), Explain(err, o))
	}
	report(done.step(KindPublication, "publication "+o.Publication()))
	return verify(ctx, db, o, stagePublication)
}

// InitTables creates or migrates the relay's own tables. A process that runs only the inbox needs nothing else.
func InitTables(ctx context.Context, db Database, o Options, report func(Step)) error {
	return postgres.Failed("schema "+o.Schema, Explain(ensureTables(ctx, db, o, report), o))
}
