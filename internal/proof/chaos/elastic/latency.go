package elastic

import (
	"os"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	// window is for how long requests are judged together as disturbed or not.
	window = 5 * time.Second
	// mostStolen is the share of the processors that the host of a virtual machine may keep back
	// in a window. Beyond it latencies tell of the host's other guests.
	mostStolen = 0.2
)

// latencies collects how long requests took.
type latencies struct {
	all, undisturbed []time.Duration

	from  int // in all: where the window begins
	began time.Time
	ticks ticks // when it began
}

func (l *latencies) add(took time.Duration) {
	if l.all = append(l.all, took); time.Since(l.began) >= window {
		l.endWindow()
	}
}

func (l *latencies) endWindow() {
	now := readTicks()
	if now.stolen-l.ticks.stolen <= mostStolen*(now.all-l.ticks.all) {
		l.undisturbed = append(l.undisturbed, l.all[l.from:]...)
	}
	l.from, l.began, l.ticks = len(l.all), time.Now(), now
}

// moveTo gives a step the figures since the last call.
func (l *latencies) moveTo(st *Step) {
	if l.endWindow(); len(l.all) > 0 {
		st.P99, st.Worst, st.P99Undisturbed = percentile(l.all, 99), percentile(l.all, 100), percentile(l.undisturbed, 99)
		st.Disturbed = len(l.all) - len(l.undisturbed)
		st.Timed = len(l.all)
	}
	l.all, l.undisturbed, l.from = nil, nil, 0
}

// percentile is in milliseconds, and 0 of nothing.
func percentile(took []time.Duration, percent int) float64 {
	if len(took) == 0 {
		return 0
	}
	slices.Sort(took)
	return float64(took[min(len(took)*percent/100, len(took)-1)].Microseconds()) / 1000
}

// ticks is the time of all processors since the machine started, and what its host has kept back.
type ticks struct{ all, stolen float64 }

// readTicks returns zeros where the system does not tell.
func readTicks() (t ticks) {
	const stolenColumn = 8
	stat, _ := os.ReadFile("/proc/stat")
	first, _, _ := strings.Cut(string(stat), "\n")
	columns := strings.Fields(first)
	if len(columns) <= stolenColumn {
		return t
	}
	for _, column := range columns[1 : stolenColumn+1] {
		t.stolen, _ = strconv.ParseFloat(column, 64)
		t.all += t.stolen
	}
	return t
}
