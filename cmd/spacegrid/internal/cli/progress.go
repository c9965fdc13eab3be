package cli

import (
	"fmt"
	"strings"
	"time"
)

const (
	// ProgressEvery is how often a long command says how far it is; nothing is said
	// in the first second.
	ProgressEvery = time.Second
	// barWidth is the length of the progress bar, in characters.
	barWidth = 24
	// clearLine returns a terminal's cursor to the start of the line, and erases the line.
	clearLine = "\r\x1b[K"
)

// Progress reports how far a long command is, on stderr: as a bar on a terminal, and as lines
// elsewhere.
type Progress struct {
	Unit  string // what is counted
	Total int64  // bytes or rows of the input, which may be an estimate; 0 or less if unknown

	a     *App
	read  func() int64
	start time.Time
	last  time.Time
	drawn bool // the bar is on the current line
}

// NewProgress starts a report that counts rows. read returns how much of total is done.
func (a *App) NewProgress(total int64, read func() int64) *Progress {
	now := time.Now()
	return &Progress{a: a, Unit: "rows", Total: total, read: read, start: now, last: now}
}

// Seconds returns the time since the start.
func (p *Progress) Seconds() float64 { return time.Since(p.start).Seconds() }

// At reports that rows are done.
func (p *Progress) At(rows int) {
	now := time.Now()
	if now.Sub(p.last) < ProgressEvery {
		return
	}
	p.last = now
	elapsed := now.Sub(p.start)
	text, bar := fmt.Sprintf("%d %s, %.0f %[2]s/s", rows, p.Unit, float64(rows)/elapsed.Seconds()), ""
	if done := p.read(); done > 0 && done <= p.Total {
		left := time.Duration(float64(elapsed) * float64(p.Total-done) / float64(done))
		text += fmt.Sprintf(", %d %%, %s left", 100*done/p.Total, left.Round(time.Second))
		bar = fmt.Sprintf("[%-*s] ", barWidth, strings.Repeat("=", int(barWidth*done/p.Total)))
	}
	if p.drawn = IsTerminal(p.a.Err); p.drawn {
		fmt.Fprint(p.a.Err, clearLine+bar+text)
		return
	}
	p.a.Notef("%s", text)
}

// End reports the sum.
func (p *Progress) End(rows int) {
	s := p.Seconds()
	p.Notef("%d %s in %.1f s, %.0f %[2]s/s", rows, p.Unit, s, float64(rows)/s)
}

// Notef prints a line in place of the bar.
func (p *Progress) Notef(format string, args ...any) {
	p.Clear()
	p.a.Notef(format, args...)
}

// Clear erases the bar.
func (p *Progress) Clear() {
	if p.drawn {
		fmt.Fprint(p.a.Err, clearLine)
	}
	p.drawn = false
}
