package pace

import (
	"math"
	"runtime"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// With roomy processors idle nothing has to rest. The share of the time that jobs get halves
	// with each halving of a processor less, down to one part in 32 when only full are left. What
	// counts is whether a request finds a processor free, so these are no shares of the machine.
	ampleIdle   = 1.5
	halvingStep = 0.2
	minIdle     = 0.5
	// maxThrottle bounds one rest, however many jobs are in line.
	maxThrottle = 250 * time.Millisecond

	// sampleInterval is how often the machine is looked at while jobs run, and memory about how long a
	// look counts.
	sampleInterval  = 100 * time.Millisecond
	smoothingWindow = 500 * time.Millisecond
)

// activeMonitor is the machine, once Heed has been called. Like the collector it belongs to the process.
var activeMonitor atomic.Pointer[cpuMonitor]

// MonitorCPU has all jobs that begin from now on rest by how busy the processors are. It is for the
// program that owns the process, and costs nothing while no job runs.
func MonitorCPU() {
	activeMonitor.CompareAndSwap(nil, newCPUMonitor(readUsage))
}

// Hurry names what says that work cannot wait now, however full the machine is. urgent must not
// block. It takes the place of an earlier one, and does nothing without [Heed].
func Hurry(urgent func() bool) {
	if m := activeMonitor.Load(); m != nil {
		m.urgent.Store(&urgent)
	}
}

// CPUBusy reports whether work that cannot rest had better be put off.
func CPUBusy() bool {
	m := activeMonitor.Load()
	if m == nil {
		return false
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.sample(time.Now())
	return throttleRatio(m.idle) >= 1
}

// cpuUsage is processor time since some moment.
type cpuUsage struct {
	idle time.Duration // of all processors of the machine together; negative: not known
	own  time.Duration // that this process has used
}

// cpuMonitor lines the stints of a process up, with rests between them by how many processors are
// idle. The jobs themselves take some, so they settle at a pace that leaves room for requests.
type cpuMonitor struct {
	read   func() cpuUsage
	urgent atomic.Pointer[func() bool]

	mu      sync.Mutex
	sampled time.Time
	last    cpuUsage
	idle    float64   // processors, lately
	free    time.Time // when the stints so far have had their rest
}

func newCPUMonitor(read func() cpuUsage) *cpuMonitor {
	return &cpuMonitor{read: read, sampled: time.Now(), last: read(), idle: ampleIdle}
}

// reserve returns how long to wait after a stint that has just ended.
func (m *cpuMonitor) reserve(now time.Time, worked time.Duration) time.Duration {
	if urgent := m.urgent.Load(); urgent != nil && (*urgent)() {
		return 0
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.sample(now)
	wait := min(max(0, m.free.Sub(now))+time.Duration(throttleRatio(m.idle)*float64(worked)), maxThrottle)
	m.free = now.Add(wait)
	return wait
}

func (m *cpuMonitor) sample(now time.Time) {
	passed := now.Sub(m.sampled)
	if passed < sampleInterval {
		return
	}
	u := m.read()
	// A container may be at its limit on a machine that is idle.
	idle := float64(runtime.GOMAXPROCS(0)) - float64(u.own-m.last.own)/float64(passed)
	if u.idle >= 0 && m.last.idle >= 0 {
		idle = min(idle, float64(u.idle-m.last.idle)/float64(passed))
	}
	if runtime.GOMAXPROCS(0) == 1 {
		idle *= 2 // or it would never be roomy
	}
	m.idle += (idle - m.idle) * min(1, float64(passed)/float64(smoothingWindow))
	m.sampled, m.last = now, u
}

// throttleRatio returns how many times as long as a stint the rest is, with so many processors idle.
func throttleRatio(idle float64) float64 {
	return math.Exp2((ampleIdle-min(max(minIdle, idle), ampleIdle))/halvingStep) - 1
}
