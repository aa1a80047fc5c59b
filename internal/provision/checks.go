package provision

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/cdc-relay/cdc-relay/internal/lib/hint"
	"github.com/cdc-relay/cdc-relay/internal/postgres/catalog"
)

// Finding is the result of one check.
type Finding struct {
	Check  string `json:"check"`
	OK     bool   `json:"ok"`
	Detail string `json:"detail,omitempty"`
	Try    string `json:"try,omitempty"` // the fix; together with OK it is a warning
	// Skipped says that the role or the cloud identity may not make the check. It needs no such right to run the relay.
	Skipped bool   `json:"skipped,omitempty"`
	Config  string `json:"config,omitempty"` // YAML that the fix refers to
}

// stage is the point of an installation from which a check can pass.
type stage int

const (
	stageServer stage = iota
	stageTables
	stageOutbox
	stagePublication
	stageSlot
	// Only Doctor runs these.
	stageDoctor
)

type check struct {
	name  string
	stage stage
	inbox bool // also applies to a process that runs only the inbox
	run   checkFunc
}

// checkFunc runs one check. detail describes the object that it found.
type checkFunc func(context.Context, Database, Options) (detail string, err error)

// checks returns the checks that apply to a process. Doctor reports each, and verify stops at the first that fails.
func checks(o Options) []check {
	all := []check{
		{"server", stageServer, true, checkServer},
		{"role", stageServer, false, checkRole},
		{"replication connection", stageServer, false, checkReplication},
		{"replication slots", stageServer, false, checkFreeSlots},
		{"wal senders", stageServer, false, checkFreeWALSenders},
		{"relay tables", stageTables, true, checkTables},
		{"outbox table", stageOutbox, false, checkOutboxTables},
		{"privileges", stageOutbox, true, withoutDetail(CheckGrants)},
		{"row security", stageOutbox, true, withoutDetail(CheckSecurity)},
		{"event ids", stageOutbox, false, forEach(Options.outboxes, checkIDs)},
		{"publication", stagePublication, false, checkPublications},
		{"replica identities", stagePublication, true, checkIdentities},
		{"mark", stagePublication, false, checkMarks},
		{"slot", stageSlot, false, forEach(Options.EachShard, checkSlotState)},
		{"two-phase decoding", stageDoctor, false, withoutDetail(CheckTwoPhase)},
		{"output plugin", stageDoctor, false, checkOutputPlugin},
		{"minor version", stageDoctor, false, withoutDetail(checkMinorVersion)},
		{"commit delay", stageDoctor, false, withoutDetail(checkCommitDelay)},
		{"public access", stageDoctor, true, checkPublicAccess},
		{"owners", stageDoctor, true, withoutDetail(checkOwners)},
		{"readers", stageDoctor, true, withoutDetail(checkReaders)},
		{"installation", stageDoctor, true, withoutDetail(CheckNameIsStored)},
		{"subscribers", stageDoctor, true, withoutDetail(checkSubscribers)},
		{"optional columns", stageDoctor, false, withoutDetail(CheckOptionalColumns)},
		{"similar tables", stageDoctor, false, withoutDetail(CheckSimilarTable)},
		{"partitions", stageDoctor, false, withoutDetail(checkPartitions)},
		{"default partitions", stageDoctor, false, withoutDetail(checkDefaultPartitions)},
		{"log rotation", stageDoctor, false, withoutDetail(checkLogRotation)},
		{"sequences", stageDoctor, true, checkSequences},
		{"delayed events", stageDoctor, false, checkDelays},
		{"synchronous standbys", stageDoctor, false, checkStandbyNames},
		{"walsender", stageDoctor, false, checkStreamNotBlocked},
	}
	return slices.DeleteFunc(all, func(c check) bool {
		// Of the server's checks, only the first is not about replication.
		return (!o.Use.Relay || o.WithoutReplication && c.stage == stageServer) && !c.inbox
	})
}

// withoutDetail adapts a check that has nothing to describe.
func withoutDetail(check func(context.Context, catalog.Querier, Options) error) checkFunc {
	return func(ctx context.Context, db Database, o Options) (string, error) { return "", check(ctx, db, o) }
}

// forEach runs a check for several objects, and stops at the first that fails.
func forEach(objects func(Options) []Options, check checkFunc) checkFunc {
	return func(ctx context.Context, db Database, o Options) (string, error) {
		var details []string
		for _, of := range objects(o) {
			detail, err := check(ctx, db, of)
			if err != nil {
				return "", err
			}
			details = append(details, detail)
		}
		return strings.Join(details, "; "), nil
	}
}

// verify runs the checks of the given stages, and stops at the first that fails.
func verify(ctx context.Context, db Database, o Options, stages ...stage) error {
	for _, c := range checks(o) {
		if !slices.Contains(stages, c.stage) {
			continue
		}
		if _, err := c.run(ctx, db, o); err != nil && !errors.As(err, new(*warning)) && !errors.Is(err, errSkipped) {
			return Explain(err, o)
		}
	}
	return nil
}

// errSkipped means that the role lacks the privileges for a check. It doesn't stop the relay.
var errSkipped = errors.New("not checked")

// warning is an error that doesn't stop the relay. Doctor reports it.
type warning struct{ error }

func (w *warning) Unwrap() error { return w.error }

// Warnings returns the doubts about the outboxes and slots that init reports.
func Warnings(ctx context.Context, q catalog.Querier, o Options) []error {
	all := []error{
		CheckOptionalColumns(ctx, q, o), checkDelayZones(ctx, q, o), CheckSimilarTable(ctx, q, o), CheckTwoPhase(ctx, q, o),
		checkPartitions(ctx, q, o),
	}
	return slices.DeleteFunc(all, func(err error) bool { return err == nil })
}

// Doctor runs every check, so that one run reports everything that needs a fix.
func Doctor(ctx context.Context, db Database, o Options) []Finding {
	var findings []Finding
	for _, c := range checks(o) {
		detail, err := c.run(ctx, db, o)
		f := Finding{Check: c.name, Detail: detail, Skipped: errors.Is(err, errSkipped)}
		f.OK = err == nil || f.Skipped || errors.As(err, new(*warning))
		if err != nil {
			err = Explain(err, o)
			f.Detail, f.Try = hint.Text(err), hint.Of(err)
		}
		findings = append(findings, f)
	}
	return findings
}
