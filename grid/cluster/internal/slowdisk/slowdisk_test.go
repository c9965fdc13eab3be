package slowdisk

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

const ms = time.Millisecond

// Only a disk that is much slower than those of a majority becomes slow, and neither change happens at once.
func TestDetector(t *testing.T) {
	probes := map[rune]Probe{
		's': {Timing{300 * ms, 300 * ms}, []time.Duration{ms, 2 * ms}, 2},
		'n': {Timing{ms, 0}, []time.Duration{ms, ms}, 2},
		'a': {Timing{300 * ms, 300 * ms}, []time.Duration{200 * ms, 250 * ms}, 2},   // all are slow
		't': {Timing{300 * ms, 300 * ms}, []time.Duration{ms, 250 * ms}, 2},         // two of three are
		'f': {Timing{300 * ms, 300 * ms}, []time.Duration{ms, 250 * ms, ms, ms}, 4}, // two of five are
		'b': {Timing{300 * ms, 20 * ms}, []time.Duration{ms, ms}, 2},                // the process is busy
		'm': {Timing{40 * ms, 40 * ms}, []time.Duration{ms, ms}, 2},                 // between the thresholds
		'd': {Timing{300 * ms, 300 * ms}, []time.Duration{ms}, 2},                   // a peer is down
		'p': {Timing{300 * ms, 300 * ms}, []time.Duration{ms}, 1},                   // a pair needs both disks
	}
	r := strings.Repeat
	for _, x := range []struct {
		probes string
		slow   bool
	}{
		{"ssss", false}, {"sssss", true}, {"fffff", true}, {r("ssssn", 20), false},
		{r("a", 50), false}, {r("t", 50), false}, {r("b", 50), false}, {r("m", 50), false}, {r("d", 50), false}, {r("p", 50), false},
		{"sssss" + r("n", 29), true}, {"sssss" + r("n", 30), false}, {"sssss" + r("a", 30), false}, {"sssss" + r("nm", 30), false},
		{"sssss" + r("m", 50), true}, {"sssss" + r("b", 50), true}, {"sssss" + r(r("n", 29)+"s", 5), true},
		{"sssss" + r("n", 30) + "ssss", false},
	} {
		var d Detector
		slow := false
		for _, letter := range x.probes {
			slow = d.Observe(slow, probes[letter])
		}
		if slow != x.slow {
			t.Errorf("after %s: slow is %t", x.probes, slow)
		}
	}
}

// A sync is charged with the time in which the process received its ticks.
func TestMeasure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sync := func() error { time.Sleep(302 * ms); return nil }
		if got, _ := Measure(sync); got != (Timing{302 * ms, 300 * ms}) {
			t.Errorf("an idle process: %v", got)
		}
		starved := time.NewTicker(100 * ms)
		defer starved.Stop()
		if got, _ := measure(sync, starved.C); got != (Timing{302 * ms, 3 * tickEvery}) {
			t.Errorf("a process that runs every 100 ms: %v", got)
		}
	})
}
