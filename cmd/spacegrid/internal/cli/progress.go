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
	// The time left is shown once 1/estimateShare is done, or the work has gone on for estimateAfter.
	estimateShare = 10
	estimateAfter = 10 * time.Second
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
	idle  time.Time // the last time that nothing was done yet
	drawn bool      // the bar is on the current line
}

// NewProgress starts a report that counts rows. read returns how much of total is done.
func (a *App) NewProgress(total int64, read func() int64) *Progress {
	now := time.Now()
	return &Progress{a: a, Unit: "rows", Total: total, read: read, start: now, last: now, idle: now}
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
		text += fmt.Sprintf(", %d %%", 100*done/p.Total)
		if left, known := timeLeft(now.Sub(p.idle), done, p.Total); known {
			text += fmt.Sprintf(", %s left", left.Round(time.Second))
		}
		bar = fmt.Sprintf("[%-*s] ", barWidth, strings.Repeat("=", int(barWidth*done/p.Total)))
	} else if done == 0 {
		p.idle = now
	}
	if p.drawn = IsTerminal(p.a.Err); p.drawn {
		fmt.Fprint(p.a.Err, clearLine+bar+text)
		return
	}
	p.a.Notef("%s", text)
}

// timeLeft extrapolates from the time that has been spent on the work. The first few rows say too little for that.
func timeLeft(spent time.Duration, done, total int64) (left time.Duration, known bool) {
	if done < total/estimateShare && spent < estimateAfter {
		return 0, false
	}
	return time.Duration(float64(spent) * float64(total-done) / float64(done)), true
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
