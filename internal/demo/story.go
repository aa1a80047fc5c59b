package demo

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/backoff"
)

// story shows what the product is for, once: a receiver that fails and recovers, and a replay. Each step is described
// by a line among the figures.
type story struct {
	failing atomic.Bool // the receiver answers 500
	lines   chan string
	ledger  *Ledger
	admin   string // address
}

const (
	quietTime   = 8 * time.Second // before and between the steps
	failingTime = 6 * time.Second
)

// receiver wraps a receiver so that the story can make it fail.
func (s *story) receiver(of http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if s.failing.Load() {
			http.Error(w, "out of order", http.StatusInternalServerError)
			return
		}
		of.ServeHTTP(w, r)
	})
}

// run plays the story. If ctx ends early, it leaves the receiver working.
func (s *story) run(ctx context.Context) {
	defer s.failing.Store(false)
	if backoff.Sleep(ctx, quietTime) != nil {
		return
	}
	s.failing.Store(true)
	s.say(ctx, "The receiver fails now. Its events are parked, in order.")
	if backoff.Sleep(ctx, failingTime) != nil {
		return
	}
	recovered := time.Now()
	s.failing.Store(false)
	s.say(ctx, fmt.Sprintf("The receiver works again. %d events wait for it.", s.ledger.missingOf(recovered)))
	for s.ledger.missingOf(recovered) > 0 {
		if backoff.Sleep(ctx, 100*time.Millisecond) != nil {
			return
		}
	}
	s.say(ctx, "They have arrived, each once and in order.")
	if backoff.Sleep(ctx, quietTime) != nil {
		return
	}
	if err := s.replay(ctx); err != nil {
		s.say(ctx, "The replay failed: "+err.Error())
		return
	}
	s.say(ctx, "A replay sends the events of the last 5 seconds again.")
	if backoff.Sleep(ctx, quietTime) == nil {
		s.say(ctx, fmt.Sprintf("It sent %d events. Press Ctrl-C for a summary.", s.ledger.Figures().Replayed))
	}
}

func (s *story) say(ctx context.Context, line string) {
	select {
	case s.lines <- line:
	case <-ctx.Done():
	}
}

// replay requests a replay through the admin API.
func (s *story) replay(ctx context.Context) error {
	body := fmt.Sprintf(`{"since": %q}`, time.Now().Add(-5*time.Second).Format(time.RFC3339Nano))
	request, err := http.NewRequestWithContext(
		ctx, http.MethodPost, "http://"+s.admin+"/api/v1/replays", bytes.NewBufferString(body),
	)
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", "application/json")
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("the admin API answered %s", response.Status)
	}
	return nil
}
