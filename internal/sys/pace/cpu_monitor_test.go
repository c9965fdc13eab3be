package pace

import (
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// busy returns a monitor that sees the given numbers of processors idle and in use by this process.
func busy(idle, own float64) *cpuMonitor {
	began := time.Now()
	m := newCPUMonitor(func() cpuUsage {
		passed := float64(time.Since(began))
		return cpuUsage{idle: time.Duration(idle * passed), own: time.Duration(own * passed)}
	})
	time.Sleep(smoothingWindow)
	return m
}

func spare(m *cpuMonitor, hurry func() bool) Job {
	return Job{monitor: m, hurry: hurry, budget: time.Hour, since: time.Now()}
}

// The higher the load, the longer a job is throttled, but it always makes progress.
func TestRestsFollowTheMachine(t *testing.T) {
	const processors = 4
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(processors))
	for name, c := range map[string]struct {
		idle, own     float64
		hurry, urgent bool
		times         int // as long as the work
	}{
		"room enough":              {idle: 3},
		"the machine does not say": {idle: -1},
		"a little crowded":         {idle: ampleIdle - halvingStep, times: 1},
		"crowded":                  {idle: ampleIdle - 3*halvingStep, times: 7},
		"full":                     {idle: 0, times: 31},
		"a container at its limit": {idle: 60, own: processors, times: 31},
		"full, and in a hurry":     {idle: 0, hurry: true},
		"full, and all is urgent":  {idle: 0, urgent: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			m := busy(c.idle, c.own)
			m.urgent.Store(new(func() bool { return c.urgent }))
			got := rested(spare(m, func() bool { return c.hurry }), 100, timeSlice)
			if want := time.Duration(100*c.times) * timeSlice; (got - want).Abs() > timeSlice {
				t.Errorf("%s: it has rested for %v, want %v", name, got, want)
			}
		})
	}
}

// Four jobs of a process together take no more of a full machine than one does.
func TestJobsShareTheirTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := busy(0, 0)
		began := time.Now()
		var wg sync.WaitGroup
		for range 4 {
			wg.Go(func() { rested(spare(m, nil), 100, timeSlice) })
		}
		wg.Wait()
		if took := time.Since(began); took < 31*400*timeSlice || took > 32*400*timeSlice {
			t.Errorf("400 stints have taken %v", took)
		}
	})
}

func TestNothingIsSparedUnlessHeeded(t *testing.T) {
	if j := Spare(time.Hour, nil); j.HasBudget() {
		t.Error("a job may rest in a program that has not asked for it")
	}
}
