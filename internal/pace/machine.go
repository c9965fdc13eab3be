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
	roomy   = 1.5
	halving = 0.2
	full    = 0.5
	// longestRest bounds one rest, however many jobs are in line.
	longestRest = 250 * time.Millisecond

	// lookEvery is how often the machine is looked at while jobs run, and memory about how long a
	// look counts.
	lookEvery = 100 * time.Millisecond
	memory    = 500 * time.Millisecond
)

// heeded is the machine, once Heed has been called. Like the collector it belongs to the process.
var heeded atomic.Pointer[machine]

// Heed has all jobs that begin from now on rest by how busy the processors are. It is for the
// program that owns the process, and costs nothing while no job runs.
func Heed() {
	heeded.CompareAndSwap(nil, newMachine(readUsage))
}

// Hurry names what says that work cannot wait now, however full the machine is. urgent must not
// block. It takes the place of an earlier one, and does nothing without [Heed].
func Hurry(urgent func() bool) {
	if m := heeded.Load(); m != nil {
		m.urgent.Store(&urgent)
	}
}

// Crowded reports whether work that cannot rest had better be put off.
func Crowded() bool {
	m := heeded.Load()
	if m == nil {
		return false
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.look(time.Now())
	return restFor(m.idle) >= 1
}

// usage is processor time since some moment.
type usage struct {
	idle time.Duration // of all processors of the machine together; negative: not known
	own  time.Duration // that this process has used
}

// machine lines the stints of a process up, with rests between them by how many processors are
// idle. The jobs themselves take some, so they settle at a pace that leaves room for requests.
type machine struct {
	read   func() usage
	urgent atomic.Pointer[func() bool]

	mu     sync.Mutex
	looked time.Time
	last   usage
	idle   float64   // processors, lately
	free   time.Time // when the stints so far have had their rest
}

func newMachine(read func() usage) *machine {
	return &machine{read: read, looked: time.Now(), last: read(), idle: roomy}
}

// turn returns how long to wait after a stint that has just ended.
func (m *machine) turn(now time.Time, worked time.Duration) time.Duration {
	if urgent := m.urgent.Load(); urgent != nil && (*urgent)() {
		return 0
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.look(now)
	wait := min(max(0, m.free.Sub(now))+time.Duration(restFor(m.idle)*float64(worked)), longestRest)
	m.free = now.Add(wait)
	return wait
}

func (m *machine) look(now time.Time) {
	passed := now.Sub(m.looked)
	if passed < lookEvery {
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
	m.idle += (idle - m.idle) * min(1, float64(passed)/float64(memory))
	m.looked, m.last = now, u
}

// restFor returns how many times as long as a stint the rest is, with so many processors idle.
func restFor(idle float64) float64 {
	return math.Exp2((roomy-min(max(full, idle), roomy))/halving) - 1
}
