package main

import (
	"fmt"
	"strings"
	"time"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
)

const (
	// progressEvery is how often a long command says how far it is; nothing is said
	// in the first second.
	progressEvery = time.Second
	// barWidth is the length of the progress bar, in characters.
	barWidth = 24
	// clearLine returns a terminal's cursor to the start of the line, and erases the line.
	clearLine = "\r\x1b[K"
)

// progress reports how far an import or export is, on stderr: as a bar on a terminal, and as lines
// elsewhere.
type progress struct {
	a     *app
	unit  string // what is counted
	total int64  // bytes or rows of the input, which may be an estimate; 0 or less if unknown
	read  func() int64
	start time.Time
	last  time.Time
	drawn bool // the bar is on the current line
}

func newProgress(a *app, total int64, read func() int64) *progress {
	now := time.Now()
	return &progress{a: a, unit: "rows", total: total, read: read, start: now, last: now}
}

func (p *progress) seconds() float64 { return time.Since(p.start).Seconds() }

// at reports that rows are done.
func (p *progress) at(rows int) {
	now := time.Now()
	if now.Sub(p.last) < progressEvery {
		return
	}
	p.last = now
	elapsed := now.Sub(p.start)
	text, bar := fmt.Sprintf("%d %s, %.0f %[2]s/s", rows, p.unit, float64(rows)/elapsed.Seconds()), ""
	if done := p.read(); done > 0 && done <= p.total {
		left := time.Duration(float64(elapsed) * float64(p.total-done) / float64(done))
		text += fmt.Sprintf(", %d %%, %s left", 100*done/p.total, left.Round(time.Second))
		bar = fmt.Sprintf("[%-*s] ", barWidth, strings.Repeat("=", int(barWidth*done/p.total)))
	}
	if p.drawn = cli.IsTerminal(p.a.Err); p.drawn {
		fmt.Fprint(p.a.Err, clearLine+bar+text)
		return
	}
	p.a.Notef("%s", text)
}

// end reports the sum.
func (p *progress) end(rows int) {
	s := p.seconds()
	p.notef("%d %s in %.1f s, %.0f %[2]s/s", rows, p.unit, s, float64(rows)/s)
}

// notef prints a line in place of the bar.
func (p *progress) notef(format string, args ...any) {
	if p.drawn {
		fmt.Fprint(p.a.Err, clearLine)
	}
	p.drawn = false
	p.a.Notef(format, args...)
}
