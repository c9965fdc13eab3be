package shop

import (
	"fmt"
	"io"
	"math"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/term"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
)

const (
	chartRows  = 4  // of one plot
	labelWidth = 16 // columns to the left of the plots
	// The plot of p99 is logarithmic, between these two.
	fastest, slowest = 25 * time.Millisecond, 10 * time.Second
)

// sample is one second of a run.
type sample struct {
	rate      int // calls that were due
	instances int
	p99       time.Duration // of the calls that ended
}

// screen shows a run: plots that are redrawn on a terminal, and a line for each sample elsewhere.
type screen struct {
	out   io.Writer
	width int // of the plots; 0 without a terminal that has room for them
	most  int // instances
	start time.Time

	mu      sync.Mutex // guards the fields below and the writing
	samples []sample
	drawn   int // lines of plots on the terminal
}

func newScreen(out io.Writer, most int) *screen {
	s := &screen{out: out, most: most, start: time.Now()}
	if f, ok := out.(*os.File); ok && cli.IsTerminal(out) {
		if columns, rows, err := term.GetSize(int(f.Fd())); err == nil && columns > 2*labelWidth && rows > 3*(chartRows+1) {
			s.width = columns - labelWidth - 1
		}
	}
	return s
}

// sayf writes a line, which stays above the plots.
func (s *screen) sayf(format string, args ...any) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.redrawLocked(fmt.Sprintf(format, args...))
}

func (s *screen) add(x sample) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.width == 0 {
		s.redrawLocked(fmt.Sprintf("%4d calls/s  %2d instances  p99 %s", x.rate, x.instances, rounded(x.p99)))
		return
	}
	s.samples = append(s.samples, x)
	s.redrawLocked("")
}

func (s *screen) redrawLocked(line string) {
	var b strings.Builder
	if s.drawn > 0 {
		fmt.Fprintf(&b, "\x1b[%dA\x1b[J", s.drawn)
	}
	if line != "" {
		fmt.Fprintf(&b, "%6.1fs  %s\n", time.Since(s.start).Seconds(), line)
	}
	plots := chart(s.samples, s.width, s.most)
	s.drawn = strings.Count(plots, "\n")
	fmt.Fprint(s.out, b.String(), plots)
}

// chart returns the plots of load, instances and p99, each labelled with its last value.
func chart(samples []sample, width, most int) string {
	if len(samples) == 0 {
		return ""
	}
	last := samples[len(samples)-1]
	return plot("load", fmt.Sprint(last.rate, " calls/s"), samples, width, func(x sample) float64 { return float64(x.rate) / lightPeakRate }) +
		plot("instances", fmt.Sprint(last.instances), samples, width, func(x sample) float64 { return float64(x.instances) / float64(most) }) +
		plot("p99 (log)", rounded(last.p99), samples, width, func(x sample) float64 {
			return math.Log(float64(max(x.p99, fastest))/float64(fastest)) / math.Log(float64(slowest/fastest))
		})
}

// plot draws bars whose height is a share from 0 to 1. If the samples do not fit, a bar shows the highest
// of several.
func plot(name, value string, samples []sample, width int, share func(sample) float64) string {
	blocks := []rune(" ▁▂▃▄▅▆▇█")
	var heights []int // in eighths of a row
	for some := range slices.Chunk(samples, (len(samples)+width-1)/width) {
		height := 1
		for _, x := range some {
			height = max(height, int(math.Round(share(x)*8*chartRows)))
		}
		heights = append(heights, height)
	}
	var b strings.Builder
	b.WriteByte('\n')
	for row, label := range [chartRows]string{name, value} {
		fmt.Fprintf(&b, " %-*s│", labelWidth-2, label)
		for _, height := range heights {
			b.WriteRune(blocks[min(max(height-8*(chartRows-1-row), 0), 8)])
		}
		b.WriteByte('\n')
	}
	return b.String()
}

func rounded(d time.Duration) string {
	if d >= time.Second {
		return d.Round(100 * time.Millisecond).String()
	}
	return d.Round(time.Millisecond).String()
}
