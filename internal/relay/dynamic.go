package relay

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/rs/zerolog"

	"github.com/cdc-relay/cdc-relay/dispatcher"
	"github.com/cdc-relay/cdc-relay/internal/alert"
	"github.com/cdc-relay/cdc-relay/internal/deadletter"
	"github.com/cdc-relay/cdc-relay/internal/destination"
	"github.com/cdc-relay/cdc-relay/internal/hint"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
)

// RowDestinations creates dispatcher destinations from rows of cdc_relay.destinations.
type RowDestinations interface {
	// Create returns an error if the row is not valid. It leaves out the sender.
	Create(row destination.Row) (dispatcher.Destination, error)
	// Sender returns the sender of a row that Create has accepted.
	Sender(definition []byte) (dispatcher.Sender, error)
	// ReleaseIdle closes what no sender was created with since a time.
	ReleaseIdle(since time.Time)
}

// dynamicDestinations turns rows into destinations of the dispatcher, and saves the state of these rows: that one is
// not valid, or is disabled because deliveries to it have failed for too long. run is one goroutine; the dispatcher
// calls apply, the settler recordOutcomes.
//
//	stream ─► apply ─► dispatcher          settler ─► recordOutcomes
//	            └─► unsaved states ─► run ─► table ◄───────┘
type dynamicDestinations struct {
	store   *destination.Store
	letters *deadletter.Store
	alerts  *alert.Notifier
	log     zerolog.Logger
	wake    chan struct{} // there is something to save

	mu        sync.Mutex
	settings  Settings
	fileNames map[string]bool      // of the file's destinations
	rows      map[string]*rowState // by name
	names     map[string]string    // of rows, by id; removed ones are deleted by updateDeadLetters
	ids       map[int64]string     // of rows, by changes whose definition has no id
	failing   map[string]time.Time // by id: since when no delivery has succeeded
	unsaved   unsavedStates
	renamed   map[string]string // ids and new names of rows whose dead letters have the old name
}

// rowState is a row and the destination that was created from it.
type rowState struct {
	id          string
	effect      destination.Effect
	destination *dispatcher.Destination // nil if the row is not valid
	sender      *lazySender             // of the destination
	problem     string                  // why the row is not valid
}

func newDynamicDestinations(ctx context.Context, o *Options) (*dynamicDestinations, error) {
	d := &dynamicDestinations{
		store: o.Destinations, letters: o.DeadLetters, alerts: o.Alerts, log: o.Log, wake: make(chan struct{}, 1),
		rows: make(map[string]*rowState), names: make(map[string]string),
		unsaved: newUnsavedStates(), renamed: make(map[string]string),
	}
	var err error
	if d.failing, err = d.store.Failing(ctx); err != nil {
		return nil, err
	}
	if d.ids, err = d.store.IDs(ctx); err != nil {
		return nil, err
	}
	partial, err := d.store.SealsPartially(ctx)
	if err != nil {
		return nil, err
	}
	if partial {
		d.log.Warn().Str("hint", "run cdc-relay destination seal once you won't go back to 0.2.0").
			Msg("URLs and most headers of dynamic destinations are not encrypted, so that release 0.2.0 can read them")
	}
	return d, d.reload(o.Settings)
}

// reload applies settings. It returns an error if a new destination of the file has the name of a row.
func (d *dynamicDestinations) reload(s Settings) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	fileNames := make(map[string]bool)
	for _, static := range s.Destinations {
		name := static.Name
		if row := d.rows[name]; row != nil && row.problem == "" && !d.fileNames[name] {
			return hint.Wrap(fmt.Errorf("destination %s exists as a row of the table", name), "give it another name")
		}
		fileNames[name] = true
	}
	d.settings, d.fileNames = s, fileNames
	return nil
}

// isFromFile reports whether a destination is configured in the file.
func (d *dynamicDestinations) isFromFile(name string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.fileNames[name]
}

// apply returns the destination of a changed row; nil if it receives nothing from then on.
func (d *dynamicDestinations) apply(change outbox.DestinationChange) *dispatcher.Destination {
	d.mu.Lock()
	defer d.mu.Unlock()
	if change.Definition == nil {
		if !change.Past {
			delete(d.rows, change.Name) // what is known by its id stays, because it may only be renamed
		}
		return nil
	}
	row, err := destination.ParseRow(change.Definition)
	if err != nil { // the trigger writes valid definitions
		d.log.Error().Err(err).Str("destination", change.Name).Msg("a destination's row can't be read")
		return nil
	}
	if row.ID == "" {
		row.ID = d.ids[change.ID]
	}
	if change.Past {
		if row.State == destination.Disabled {
			return nil
		}
		return d.create(row, change.Definition).destination
	}
	if _, unsealed, _ := d.settings.Keys.Seal(row); unsealed {
		d.unsaved.unsealed[row.Name] = row
		wake(d.wake)
	}
	return d.update(row, change.Definition)
}

// update applies the present definition of a row. The caller holds mu.
func (d *dynamicDestinations) update(row destination.Row, definition []byte) *dispatcher.Destination {
	if opened, err := d.settings.Keys.Open(row); err == nil {
		row = opened // so that encrypting its secrets is no change of its effect
	}
	state, effect := d.rows[row.Name], row.Effect()
	if state == nil || state.effect != effect {
		if state != nil {
			d.clearFailure(state.id)
		}
		state = d.create(row, definition)
		state.effect = effect
		d.rows[row.Name] = state
	}
	if before, known := d.names[row.ID]; known && before != row.Name {
		d.renamed[row.ID] = row.Name
	}
	d.names[row.ID] = row.Name
	if row.State == destination.Disabled {
		return nil
	}
	d.setValidity(row, definition, state.problem)
	return state.destination
}

func (d *dynamicDestinations) create(row destination.Row, definition []byte) *rowState {
	rows := d.settings.Rows // a reload doesn't change existing senders
	created, err := rows.Create(row)
	if err != nil {
		return &rowState{id: row.ID, problem: err.Error()}
	}
	sender := &lazySender{create: func() (dispatcher.Sender, error) { return rows.Sender(definition) }}
	created.Sender = sender
	return &rowState{id: row.ID, destination: &created, sender: sender}
}

// setValidity queues a change of the row to ACTIVE or INVALID, if it needs one. The caller holds mu.
func (d *dynamicDestinations) setValidity(row destination.Row, definition []byte, problem string) {
	state := destination.Active
	if problem != "" {
		state = destination.Invalid
	}
	if row.State == state && (state == destination.Active || row.StateReason == problem) {
		delete(d.unsaved.states, row.Name)
		return
	}
	d.unsaved.states[row.Name] = destination.Validity{ID: row.ID, Definition: definition, State: state, Reason: problem}
	wake(d.wake)
	if problem != "" {
		d.log.Error().Str("destination", row.Name).Str("reason", problem).
			Msg("the row of a destination is not valid; it gets no events")
		d.alerts.Notify(alert.Notice{Kind: alert.Invalid, Subject: row.Name, Reason: problem})
	}
}

// recordOutcomes notices which destinations fail, and disables those that have failed for too long.
func (d *dynamicDestinations) recordOutcomes(batch []outbox.Outcome) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, o := range batch {
		if o.Fate == outbox.Delivered && len(d.failing) == 0 {
			continue
		}
		if _, known := d.names[o.DestinationID]; !known || o.DestinationID == "" {
			continue
		}
		disableAfter := d.settings.Failures.DisableAfter
		switch since, fails := d.failing[o.DestinationID]; {
		case o.Fate == outbox.Delivered:
			d.clearFailure(o.DestinationID)
		case o.Fate != outbox.Scheduled && o.Fate != outbox.Dead, len(o.Attempts) == 0:
		case !fails:
			d.failing[o.DestinationID] = o.DoneAt
			d.unsaved.failures[o.DestinationID] = o.DoneAt
			wake(d.wake)
		case disableAfter > 0 && o.DoneAt.Sub(since) >= disableAfter:
			d.unsaved.disabled[o.DestinationID] = fmt.Sprintf("%s %s, for longer than %s",
				destination.ReasonFailed, since.UTC().Format(time.RFC3339), disableAfter)
			wake(d.wake)
		}
	}
}

// clearFailure is called when a delivery succeeds, or the row has changed. The caller holds mu.
func (d *dynamicDestinations) clearFailure(id string) {
	if _, fails := d.failing[id]; fails {
		delete(d.failing, id)
		delete(d.unsaved.disabled, id)
		d.unsaved.failures[id] = time.Time{}
	}
}

// lazySender is the sender of a dynamic destination. Most of ten thousand have nothing to send at a time, so it is
// created for the first event and released when none has come for long. It is safe for concurrent use.
type lazySender struct {
	create func() (dispatcher.Sender, error)

	mu     sync.Mutex
	sender dispatcher.Sender // nil while there is nothing to send
	used   time.Time
}

// Send implements dispatcher.Sender. If the sender can't be created, for example because a file of certificates is
// gone, the attempt fails.
func (l *lazySender) Send(ctx context.Context, round dispatcher.Round) (dispatcher.Result, error) {
	sender, err := l.get()
	if err != nil {
		return dispatcher.Result{Attempts: []outbox.Attempt{{At: time.Now(), Error: err.Error()}}}, nil
	}
	return sender.Send(ctx, round)
}

func (l *lazySender) get() (dispatcher.Sender, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.used = time.Now()
	var err error
	if l.sender == nil {
		l.sender, err = l.create()
	}
	return l.sender, err
}

// releaseIdle releases a sender that hasn't been used since a time. Its connections close by themselves.
func (l *lazySender) releaseIdle(since time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.used.Before(since) {
		l.sender = nil
	}
}
