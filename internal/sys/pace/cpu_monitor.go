package pace

import (
	"math"
	"os"
	"runtime"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// With ampleIdle processors idle, no job is throttled. The jobs' share of the time halves for
	// every halvingStep fewer idle processors, down to 1/32 at minIdle. These are numbers of
	// processors, not fractions of the machine, because what matters is whether a request finds one
	// free.
	ampleIdle   = 1.5
	halvingStep = 0.2
	minIdle     = 0.5
	// maxThrottle bounds one sleep, however many jobs are queued.
	maxThrottle = 250 * time.Millisecond

	// sampleInterval is how often CPU usage is sampled while jobs run. smoothingWindow is roughly
	// how long a sample affects the moving average.
	sampleInterval  = 100 * time.Millisecond
	smoothingWindow = 500 * time.Millisecond
)

// activeMonitor is set by MonitorCPU. Like the garbage collector, it is global to the process.
var activeMonitor atomic.Pointer[cpuMonitor]

// MonitorCPU throttles all jobs that begin afterwards according to CPU load. Only the program that
// owns the process should call it. It costs nothing while no job runs.
func MonitorCPU() {
	m := newCPUMonitor(readUsage)
	m.quota = cpuQuota(os.DirFS("/"))
	activeMonitor.CompareAndSwap(nil, m)
}

// Hurry registers a function that suspends load-based throttling while it returns true. urgent must
// not block. It replaces any earlier function, and has no effect without [MonitorCPU].
func Hurry(urgent func() bool) {
	if m := activeMonitor.Load(); m != nil {
		m.urgent.Store(&urgent)
	}
}

// CPUBusy reports whether the load is so high that work which cannot be throttled should be
// postponed.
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

// cpuUsage is cumulative processor time since an arbitrary starting point.
type cpuUsage struct {
	idle time.Duration // of all processors of the machine together; negative: not known
	own  time.Duration // that this process has used
}

// cpuMonitor schedules the time slices of all jobs in a process, with delays between them that
// depend on the number of idle processors. The jobs add to the load themselves, so this feedback
// settles at a rate that leaves room for requests.
type cpuMonitor struct {
	read   func() cpuUsage
	quota  float64 // processors that the container may use; +Inf without a limit
	urgent atomic.Pointer[func() bool]

	mu      sync.Mutex
	sampled time.Time
	last    cpuUsage
	idle    float64   // moving average of idle processors
	free    time.Time // when the delays reserved so far end
}

func newCPUMonitor(read func() cpuUsage) *cpuMonitor {
	return &cpuMonitor{read: read, quota: math.Inf(1), sampled: time.Now(), last: read(), idle: ampleIdle}
}

// reserve returns how long to sleep after a time slice that has just ended.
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
	processors := min(float64(runtime.GOMAXPROCS(0)), m.quota)
	idle := processors - float64(u.own-m.last.own)/float64(passed)
	if u.idle >= 0 && m.last.idle >= 0 {
		idle = min(idle, float64(u.idle-m.last.idle)/float64(passed))
	}
	if processors < 2 {
		idle *= 2 / processors // otherwise it could never reach ampleIdle
	}
	m.idle += (idle - m.idle) * min(1, float64(passed)/float64(smoothingWindow))
	m.sampled, m.last = now, u
}

// throttleRatio returns the ratio of sleep to work for a number of idle processors.
func throttleRatio(idle float64) float64 {
	return math.Exp2((ampleIdle-min(max(minIdle, idle), ampleIdle))/halvingStep) - 1
}
