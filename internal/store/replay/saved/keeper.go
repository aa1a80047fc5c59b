package saved

import (
	"context"
	"errors"
	"time"

	"github.com/rs/zerolog"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
)

// Policy says how often checkpoints are saved, and how long they are kept.
type Policy struct {
	Store     *Store
	Every     time.Duration // the interval between two calls of Keeper.RunOnce
	Retention time.Duration // of checkpoints without a name
	MaxBytes  int64         // the WAL that a held slot may keep
	MaxAge    time.Duration // of a held slot
}

// KeeperOptions configure a Keeper.
type KeeperOptions struct {
	Policy
	Watermark func() (lsn outbox.LSN, streaming bool) // saved only while streaming
	Now       func() time.Time                        // the server's clock
	// Released is called for each checkpoint whose held WAL was released.
	Released func(c Checkpoint, reason string)
	Log      zerolog.Logger
}

// Keeper saves the watermark at intervals, deletes old checkpoints, and releases held WAL before it fills a disk.
type Keeper struct{ o KeeperOptions }

// NewKeeper returns a Keeper.
func NewKeeper(o KeeperOptions) *Keeper { return &Keeper{o} }

// RunOnce does the work of one interval if the relay streams.
func (k *Keeper) RunOnce(ctx context.Context) error {
	watermark, streaming := k.o.Watermark()
	if !streaming || watermark == 0 {
		return nil
	}
	// Each is done even if another fails.
	return errors.Join(k.o.Store.SaveWatermark(ctx, watermark), k.o.Store.Trim(ctx, k.o.Retention), k.checkHeld(ctx))
}

// copyTime is how long a new checkpoint may name a slot that Store.Save has yet to copy.
const copyTime = 5 * time.Second

// checkHeld releases held WAL that is past a limit, and logs a warning if it is near one.
func (k *Keeper) checkHeld(ctx context.Context) error {
	held, err := k.o.Store.List(ctx, Which{Held: true})
	for _, c := range held {
		age := k.o.Now().Sub(c.SavedAt)
		log := k.o.Log.With().Str("checkpoint", c.Name).Str("slot", c.HeldSlot).
			Int64("held_bytes", c.HeldBytes).Dur("age", age).Logger()
		var reason string
		switch {
		case c.HeldBytes > k.o.MaxBytes:
			reason = "it held more WAL than checkpoints.hold.max_bytes"
		case age > k.o.MaxAge:
			reason = "it was older than checkpoints.hold.max_age"
		case c.Lost && age > copyTime:
			reason = "its slot is gone, or the server has removed the WAL"
		case c.HeldBytes > k.o.MaxBytes/5*4 || age > k.o.MaxAge/5*4:
			log.Warn().Msg("the WAL that a checkpoint holds is near its limit and will be released")
			continue
		default:
			continue
		}
		if err := k.o.Store.ReleaseWAL(ctx, c); err != nil {
			return err
		}
		log.Error().Str("reason", reason).Msg("released the WAL that a checkpoint held; its LSN stays")
		k.o.Released(c, reason)
	}
	return err
}
