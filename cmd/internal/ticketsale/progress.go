package ticketsale

import (
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"time"
)

// progressInterval is how often the counters are printed.
const progressInterval = time.Second

// progress shows a running sale: on a terminal as a table that is redrawn, elsewhere as a line
// each second.
type progress struct {
	out      io.Writer
	terminal bool
	start    time.Time
	sample   func() sample

	mu    sync.Mutex // guards all below and the writing
	drawn int        // lines of the table on the terminal
	last  sample
	lastT time.Time

	stop chan struct{}
	wg   sync.WaitGroup
}

// sample has the counters of one moment.
type sample struct {
	members []string // each with its state in a word
	arrived int64
	waiting int64
	free    int
	tally
}

func newProgress(out io.Writer, take func() sample) *progress {
	p := &progress{out: out, terminal: isTerminal(out), start: time.Now(), sample: take, stop: make(chan struct{})}
	p.lastT = p.start
	p.wg.Go(p.run)
	return p
}

func (p *progress) run() {
	tick := time.NewTicker(progressInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			p.draw()
		case <-p.stop:
			return
		}
	}
}

// close stops the updates.
func (p *progress) close() {
	close(p.stop)
	p.wg.Wait()
}

// phasef begins a new phase with a sentence.
func (p *progress) phasef(format string, args ...any) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.eraseLocked()
	fmt.Fprintf(p.out, "%6.1fs  %s\n", time.Since(p.start).Seconds(), fmt.Sprintf(format, args...))
}

func (p *progress) eraseLocked() {
	if p.drawn > 0 {
		fmt.Fprintf(p.out, "\x1b[%dA\x1b[J", p.drawn)
		p.drawn = 0
	}
}

func (p *progress) draw() {
	now, at := p.sample(), time.Now()
	p.mu.Lock()
	defer p.mu.Unlock()
	rate := float64(now.sold-p.last.sold) / at.Sub(p.lastT).Seconds()
	p.last, p.lastT = now, at
	elapsed := at.Sub(p.start).Seconds()
	if !p.terminal {
		if now.waiting > 0 || rate > 0 {
			fmt.Fprintf(p.out, "%6.1fs  %d buyers arrived, %d waiting; %d seats sold (%.0f/s), %d free; p99 %s; %s\n", elapsed,
				now.arrived, now.waiting, now.sold, rate, now.free, short(now.p99), strings.Join(now.members, ", "))
		}
		return
	}
	p.eraseLocked()
	rows := [][2]string{
		{"members", strings.Join(now.members, "   ")},
		{"buyers", fmt.Sprintf("%d arrived, %d waiting", now.arrived, now.waiting)},
		{"seats", fmt.Sprintf("%d sold, %d free", now.sold, now.free)},
		{"sales", fmt.Sprintf("%.0f a second", rate)},
		{"refused", fmt.Sprintf("%d, because the seat was already sold", now.refused)},
		{"latency", fmt.Sprintf("median %s, p99 %s", short(now.p50), short(now.p99))},
	}
	for _, r := range rows {
		fmt.Fprintf(p.out, "         %-10s %s\n", r[0], r[1])
	}
	p.drawn = len(rows)
}

// isTerminal reports whether w is a terminal that can move its cursor.
func isTerminal(w io.Writer) bool {
	f, ok := w.(*os.File)
	if !ok || os.Getenv("TERM") == "dumb" {
		return false
	}
	info, err := f.Stat()
	return err == nil && info.Mode()&os.ModeCharDevice != 0
}

// short writes a duration with three digits or so.
func short(d time.Duration) string {
	switch {
	case d >= time.Second:
		return d.Round(10 * time.Millisecond).String()
	case d >= time.Millisecond:
		return d.Round(100 * time.Microsecond).String()
	}
	return d.Round(time.Microsecond).String()
}
