// Package jobstate encodes what workers record about jobs and schedules. The records are fields of the
// entries themselves, so they are replicated, stored and removed with them, and move with them to a
// dead-letter space. Workers write them; package jobs and the overview read them.
//
// Any client can overwrite these fields, so a malformed one reads as absent.
package jobstate

import (
	"strings"
	"time"

	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// The reserved fields of a job's entry.
const (
	FailureField = "_failure" // a [Failure]
	DueField     = "_due"     // the time before which a rescheduled job must not run
)

// MaxErrorBytes limits the recorded text of an error. A longer one is cut and ends with an ellipsis.
const MaxErrorBytes = 1024

// The errors that stand for an attempt without a record. The second is for a job that has no record at all, which may
// also be that of a consumer that keeps none.
const (
	interruptedText = "the attempt ended without a result: its process died, or lost its claim"
	unrecordedText  = "no error is recorded: the process died, lost its claim, or does not record errors"
)

// Failure describes the failed attempts of a job.
type Failure struct {
	Error    string    `json:"error"`    // of the last one
	Attempts int       `json:"attempts"` // up to and including the last one
	First    time.Time `json:"first,omitzero"`
	Last     time.Time `json:"last,omitzero"`
	// Retried says that the job had attempts left. In a dead job it means that a later attempt has no record.
	Retried bool `json:"-"`
	// Announced says that the job is dead, and that its [NoticeQueue] has been given the notice of that.
	Announced bool `json:"-"`
}

// FailureOf returns the failure that is recorded in a value, or nil.
func FailureOf(value []byte) *Failure {
	record, ok := msgp.Field(value, FailureField)
	if !ok || timeField(record, "last").IsZero() {
		return nil
	}
	return &Failure{
		Error: shorten(field[string](record, "error")), Attempts: int(field[int64](record, "attempts")),
		First: timeField(record, "first"), Last: timeField(record, "last"), Retried: field[bool](record, "retried"),
		Announced: field[bool](record, "announced"),
	}
}

// Failed returns the record for a job whose attempt has just failed, given its value and the number of
// its earlier attempts.
func Failed(value []byte, earlier int, err error, now time.Time) *Failure {
	f := &Failure{Error: shorten(err.Error()), Attempts: earlier + 1, First: now, Last: now}
	if before := FailureOf(value); before != nil && earlier > 0 {
		f.First = before.First
	}
	return f
}

// Interrupted returns the record for the last of a job's attempts if its value has none, and otherwise nil. now stands
// for the time of that attempt, and may be zero.
func Interrupted(value []byte, attempts int, now time.Time) *Failure {
	f := &Failure{Error: interruptedText, Attempts: attempts, First: now, Last: now, Retried: true}
	switch before := FailureOf(value); {
	case attempts == 0, before != nil && before.Attempts == attempts:
		return nil
	case before != nil:
		f.First = before.First
	}
	return f
}

// Explain returns why a job has failed last, or nil if it has had no attempt. If no worker has recorded that attempt,
// the result says so, and has no time.
func Explain(value []byte, attempts int) *Failure {
	recorded, f := FailureOf(value), Interrupted(value, attempts, time.Time{})
	if f == nil {
		return recorded
	}
	if recorded == nil {
		f.Error = unrecordedText
	}
	return f
}

// ExplainDead is Explain for a dead job, whose entry has no count of attempts. limit is that of its queue.
func ExplainDead(value []byte, limit int) *Failure {
	switch recorded := FailureOf(value); {
	case recorded == nil:
		return Explain(value, limit)
	case recorded.Retried:
		return Explain(value, max(limit, recorded.Attempts+1))
	default:
		return recorded
	}
}

// Fields returns the content of FailureField.
func (f *Failure) Fields() map[string]any {
	fields := map[string]any{"error": f.Error, "attempts": f.Attempts, "first": f.First, "last": f.Last}
	if f.Retried {
		fields["retried"] = true
	}
	if f.Announced {
		fields["announced"] = true
	}
	return fields
}

// In returns a copy of a value with f recorded in it.
func (f *Failure) In(value []byte) ([]byte, error) {
	record, err := msgp.AppendValue(nil, f.Fields())
	if err != nil {
		return nil, err
	}
	return msgp.SetField(nil, value, FailureField, record)
}

// DueOf returns the time to which a job was rescheduled, or the zero time.
func DueOf(value []byte) time.Time { return timeField(value, DueField) }

// Strip returns a value without the reserved fields. It copies only a value that has one.
func Strip(value []byte) []byte {
	for _, name := range []string{FailureField, DueField, AwaitsField} {
		if _, ok := msgp.Field(value, name); !ok {
			continue
		}
		if stripped, err := msgp.UnsetField(nil, value, name); err == nil {
			value = stripped
		}
	}
	return value
}

func shorten(text string) string {
	if len(text) > MaxErrorBytes {
		text = strings.ToValidUTF8(text[:MaxErrorBytes-len("…")], "") + "…"
	}
	return strings.ToValidUTF8(text, "?")
}

// field returns a field of a map, or the zero value if it is absent or has another type.
func field[T string | int64 | bool | time.Time | []byte](value []byte, name string) (v T) {
	if b, ok := msgp.Field(value, name); ok {
		if decoded, err := msgp.Decode(b); err == nil {
			v, _ = decoded.(T)
		}
	}
	return v
}

// timeField is field for a time, which must be one that JSON can represent.
func timeField(value []byte, name string) time.Time {
	if t := field[time.Time](value, name).UTC(); t.Year() > 1 && t.Year() <= 9999 {
		return t
	}
	return time.Time{}
}
