package hosting

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/internal/service/dispatch"
	"github.com/spacegrid/spacegrid/internal/status/cost"
	"github.com/spacegrid/spacegrid/internal/status/meter"
)

// Kind is a way in which application code is called.
type Kind string

// The kinds of tasks.
const (
	Handler Kind = "handler"
	Claim   Kind = "claim"
	Every   Kind = "every"
	Watch   Kind = "watch"
	Service Kind = "service"
	Route   Kind = "route"
)

// Result is what came of a run, or why there was none.
type Result int

// The results.
const (
	OK         Result = iota
	Refused           // on purpose
	Failed            // with any other error
	Panicked          // or ended its goroutine
	TimedOut          // and was abandoned
	Overloaded        // not run: there was no room
	Repeated          // not run: its id had an answer
	Unfit             // not run: this program does not understand the entry
	Unknown           // not run: this process has no such handler
	Undone            // it has completed the undo of a saga
	Dead              // only for Log: a failed run was the job's last
	Transient         // only for Log: a failed run has returned a transient error of the grid
	results
)

var resultNames = [...]string{"ok", "refused", "failed", "panicked", "timeout", "overloaded", "repeated", "unfit", "unknown", "undone"}

// logEvery is the least time between two lines of a task about one result: what fails at
// every call must not fill the disk.
const logEvery = time.Second

// Task is one function of a unit, with the counts of its runs.
type Task struct {
	// Cost counts what its transactions do.
	Cost cost.Meter

	unit, name string
	kind       Kind
	log        *slog.Logger

	runs               [results]atomic.Uint64
	logged             [results]atomic.Pointer[time.Time]
	took               meter.Histogram
	running, abandoned atomic.Int64
	methodWait         atomic.Int64 // a time.Duration

	failures, notes requestLog

	lastError atomic.Pointer[dispatch.Failure]
	partial   sync.Map // by the name of a space, the time.Time of the last query that saw only a part of it

	recent readings // guarded by the host's mu
	warned sync.Map // the set of Topic values
}

// Topic tells apart the warnings that a task gives once. The zero value is about the task as a whole.
type Topic struct{ Space string }

// String names the task in a sentence.
func (t *Task) String() string { return string(t.kind) + " " + t.name + " of unit " + t.unit }

// Warned reports whether the task has warned of a topic.
func (t *Task) Warned(topic Topic) bool {
	_, warned := t.warned.Load(topic)
	return warned
}

// WarnOnce logs a warning, unless the task has warned of the topic before.
func (t *Task) WarnOnce(topic Topic, message string, args ...any) {
	if _, warned := t.warned.LoadOrStore(topic, struct{}{}); !warned {
		t.log.Warn(message, args...)
	}
}

// Status is what a task has done in this process.
type Status struct {
	Unit      string            `json:"unit"`
	Kind      Kind              `json:"kind"`
	Name      string            `json:"name"`
	Runs      map[string]uint64 `json:"runs"`          // by result
	Seconds   float64           `json:"seconds"`       // of all runs that have returned
	Running   int64             `json:"running"`       // abandoned ones included
	Abandoned int64             `json:"abandoned"`     // runs that continue after their caller has left
	Cost      cost.Totals       `json:"cost,omitzero"` // of its transactions
}

func (t *Task) status() Status {
	s := Status{
		Unit: t.unit, Kind: t.kind, Name: t.name, Runs: map[string]uint64{},
		Seconds: float64(t.took.Read().Micros) / 1e6, Running: t.running.Load(), Abandoned: max(t.abandoned.Load(), 0),
		Cost: t.Cost.Read(),
	}
	for r, name := range resultNames {
		s.Runs[name] = t.runs[r].Load()
	}
	return s
}

// Begin notes that a run begins, and returns the time for End.
func (t *Task) Begin() time.Time {
	t.running.Add(1)
	return time.Now()
}

// Abandon notes that nobody waits for a run any more.
func (t *Task) Abandon() { t.abandoned.Add(1) }

// End notes that a run has returned, and returns how long it took.
func (t *Task) End(begun time.Time, abandoned bool) time.Duration {
	took := time.Since(begun)
	t.took.Observe(took)
	t.running.Add(-1)
	if abandoned {
		t.abandoned.Add(-1)
	}
	return took
}

// Count counts a result.
func (t *Task) Count(r Result) { t.runs[r].Add(1) }

// Report counts a result and logs it.
func (t *Task) Report(r Result, message string, args ...any) {
	t.Count(r)
	t.Log(r, message, args...)
}

// Log writes a line about a result, unless there has just been one. A failure, a panic or a timeout becomes the
// task's last error.
func (t *Task) Log(r Result, message string, args ...any) {
	if r == Failed || r == Panicked || r == TimedOut || r == Transient {
		t.keepError(failureText(message, args))
	}
	t.logLimited(r, message, args...)
}

func (t *Task) logLimited(r Result, message string, args ...any) {
	now, last := time.Now(), t.logged[r].Load()
	if last != nil && now.Sub(*last) < logEvery || !t.logged[r].CompareAndSwap(last, &now) {
		return
	}
	level := slog.LevelWarn
	if r == Panicked || r == TimedOut {
		level = slog.LevelError
	}
	t.log.Log(context.Background(), level, message, args...)
}
