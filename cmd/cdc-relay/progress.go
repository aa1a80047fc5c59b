package main

import (
	"fmt"
	"time"

	"github.com/schollz/progressbar/v3"
)

// progress shows a bar on a terminal, and plain lines otherwise.
type progress struct {
	call    *call
	bar     *progressbar.ProgressBar
	printed time.Time
	warned  bool // the note that no relay is running was printed
}

func (p *progress) set(done, total int) {
	if total == 0 {
		return
	}
	out := p.call.ErrOrStderr()
	if !isTerminal(out) {
		if now := time.Now(); now.Sub(p.printed) >= 2*time.Second {
			p.printed = now
			fmt.Fprintf(out, "%d of %d\n", done, total)
		}
		return
	}
	if p.bar == nil {
		p.bar = progressbar.NewOptions(
			total, progressbar.OptionSetWriter(out), progressbar.OptionShowCount(), progressbar.OptionClearOnFinish(),
		)
	}
	// An error only affects the bar.
	_ = p.bar.Set(done)
}

func (p *progress) finish() {
	if p.bar != nil {
		_ = p.bar.Finish()
	}
}

func (p *progress) warnUnlessStreaming() {
	if !p.warned && !p.call.ops.Streaming(p.call.Context()) {
		p.warned = true
		p.call.note("no relay is running; the next one that starts sends the events")
	}
}
