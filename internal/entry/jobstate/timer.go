package jobstate

import (
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/predicate"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// The fields of a timer's entry. After a failed attempt it also has FailureField.
const (
	TimerDueField     = "due"
	TimerRequestField = "request"
)

// timerIndex names the ordered index on TimerDueField, by which a queue of timers is recognized.
const timerIndex = "timer-due"

// TimerIndex returns the index of a queue of timers.
func TimerIndex() space.Index {
	return space.Index{Name: timerIndex, Fields: []string{TimerDueField}, Ordered: true}
}

// HasTimers reports whether a space is a queue of timers. Its entries are never claimed or hidden: one is waiting before
// its due time, and ready from then on.
func HasTimers(def *space.Definition) bool {
	return slices.ContainsFunc(def.Indexes, func(x space.Index) bool { return x.Name == timerIndex })
}

// TimerDue returns the time at which a timer fires or is retried, or the zero time.
func TimerDue(value []byte) time.Time { return timeField(value, TimerDueField) }

// WithTimerDue returns a copy of a timer's value with another due time.
func WithTimerDue(value []byte, due time.Time) ([]byte, error) {
	return msgp.SetField(nil, value, TimerDueField, msgp.AppendTime(nil, due))
}

// TimerAttempts returns the number of a timer's failed attempts.
func TimerAttempts(value []byte) int {
	if f := FailureOf(value); f != nil {
		return max(f.Attempts, 0)
	}
	return 0
}

// TimersDueBy returns the encoded predicate for the timers that are due at a time or earlier.
func TimersDueBy(t time.Time) ([]byte, error) {
	p, err := predicate.Le(TimerDueField, t)
	if err != nil {
		return nil, err
	}
	return p.Append(nil), nil
}
