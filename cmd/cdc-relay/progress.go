package main

import (
	"time"

	"github.com/schollz/progressbar/v3"
)

// progress shows a bar on a terminal, and plain lines otherwise. A command calls finish before it prints its result.
type progress struct {
	call    *call
	bar     *progressbar.ProgressBar
	printed time.Time
	awaited string // as last printed
	warned  bool   // the note that no relay is running was printed
}

func (p *progress) set(done, total int) {
	if total == 0 {
		return
	}
	errs := p.call.errs
	if !errs.IsTerminal() {
		if now := time.Now(); now.Sub(p.printed) >= 2*time.Second {
			p.printed = now
			errs.Printf("%d of %d\n", done, total)
		}
		return
	}
	if p.bar == nil {
		p.bar = progressbar.NewOptions(total, progressbar.OptionSetWriter(errs.Out), progressbar.OptionShowCount(),
			progressbar.OptionClearOnFinish(), progressbar.OptionSetWidth(errs.Width/4))
	}
	_ = p.bar.Set(done) // An error only affects the bar.
}

// finish removes the bar. The next call of set begins another.
func (p *progress) finish() {
	if p.bar != nil {
		_ = p.bar.Finish()
		p.bar = nil
	}
}

// waitsFor says what the command waits for, once for each change; "" for nothing but its events.
func (p *progress) waitsFor(what string) {
	if what != p.awaited && what != "" {
		p.finish()
		p.call.note("waiting for " + what)
	}
	p.awaited = what
}

func (p *progress) warnUnlessStreaming() {
	if !p.warned && !p.call.ops.Streaming(p.call.Context()) {
		p.warned = true
		p.finish()
		p.call.note("no relay is running; the next one that starts sends the events")
	}
}
