package jobstate

import (
	"bytes"
	"crypto/sha256"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// A job that waits until its transaction is in the tables is a delayed entry of its own queue, with the field AwaitsField.
// A delay ends after an hour and at a cold start, so the job's DueField is the end of time, which the workers of every
// release honour. It keeps its place in its group, and is listed and cancelled like any job that waits.

// AwaitsField is the reserved field that has the [Awaits] of a job.
const AwaitsField = "_awaits"

// sealBytes is the length of a seal.
const sealBytes = 16

// never is the due time of a job that waits for the tables.
var never = time.Date(9999, time.December, 31, 0, 0, 0, 0, time.UTC)

// Awaits says that a job waits for the verdict on its transaction.
type Awaits struct {
	// Reader has the tables, and its sink gives the verdict.
	Reader string    `json:"reader"`
	Since  time.Time `json:"since"`
	// Seal is the [SealOf] the transaction's token.
	Seal []byte `json:"-"`
	// Due is when the job may run at the earliest, or zero.
	Due time.Time `json:"-"`
}

// SealOf returns the hash by which a job knows the token of its transaction.
func SealOf(token []byte) []byte {
	sum := sha256.Sum256(token)
	return sum[:sealBytes]
}

// AwaitsOf returns what a job waits for, or nil. A malformed field keeps it waiting too.
func AwaitsOf(value []byte) *Awaits {
	record, ok := msgp.Field(value, AwaitsField)
	if !ok {
		return nil
	}
	return &Awaits{Reader: field[string](record, "reader"), Since: timeField(record, "since"), Seal: field[[]byte](record, "seal"), Due: timeField(record, "due")}
}

// Has reports whether the job waits for the transaction with a token. a may be nil.
func (a *Awaits) Has(token []byte) bool { return a != nil && bytes.Equal(a.Seal, SealOf(token)) }

// In returns a copy of a value with a recorded in it.
func (a *Awaits) In(value []byte) ([]byte, error) {
	fields := map[string]any{"reader": a.Reader, "since": a.Since, "seal": a.Seal}
	if !a.Due.IsZero() {
		fields["due"] = a.Due
	}
	record, err := msgp.AppendValue(nil, fields)
	if err == nil {
		value, err = msgp.SetField(nil, value, AwaitsField, record)
	}
	if err != nil {
		return nil, err
	}
	return msgp.SetField(nil, value, DueField, msgp.AppendTime(nil, never))
}

// Found is a job as it was read, in any state. Its methods return atomic commands, which fail with a conflict if the job has
// changed since. A running job cannot be changed.
type Found struct {
	Space space.ID
	Entry space.Entry
	State space.JobState
}

// Find returns the operations of a command that looks for a job in every state. [FoundIn] reads their results.
func Find(id space.ID, key []byte) (ops []space.Op) {
	for state := range space.JobDelayed + 1 {
		ops = append(ops, space.Op{Code: space.OpReadJobs, Space: id, Key: key, Target: uint64(state)})
	}
	return ops
}

// FoundIn returns the job in the results of [Find], or nil.
func FoundIn(id space.ID, results []space.Result) *Found {
	for state := range results {
		if entries := results[state].Entries; len(entries) > 0 {
			return &Found{Space: id, Entry: entries[0], State: space.JobState(state)}
		}
	}
	return nil
}

// Awaits returns what the job waits for, or nil. f may be nil.
func (f *Found) Awaits() *Awaits {
	if f == nil || f.Entry.Kind != space.KindFields {
		return nil
	}
	return AwaitsOf(f.Entry.Value)
}

// Release ends the job's wait for the tables. It is then ready, or waits for the time that it was rescheduled to.
func (f *Found) Release(now time.Time) ([]space.Op, error) {
	due := f.Awaits().Due
	value, err := msgp.UnsetField(nil, f.Entry.Value, AwaitsField)
	switch {
	case err != nil:
	case due.After(now):
		value, err = msgp.SetField(nil, value, DueField, msgp.AppendTime(nil, due))
	default:
		value, err = msgp.UnsetField(nil, value, DueField)
	}
	return f.rewrite(value, due.Sub(now)), err
}

// Reschedule sets the time before which a job that waits for the tables will not run. It goes on waiting.
func (f *Found) Reschedule(at time.Time) ([]space.Op, error) {
	a := f.Awaits()
	a.Due = at
	value, err := a.In(f.Entry.Value)
	return f.rewrite(value, space.MaxClaimLease), err
}

// Drop removes the job.
func (f *Found) Drop() []space.Op { return append(f.wake(), f.op(space.OpTake)) }

func (f *Found) rewrite(value []byte, delay time.Duration) []space.Op {
	write, hide := f.op(space.OpWrite), f.op(space.OpDelay)
	write.Kind, write.Value, write.Flags = space.KindFields, value, space.FlagKeepLease
	if hide.Lease = min(delay, space.MaxClaimLease); delay > 0 {
		return append(f.wake(), write, hide)
	}
	return append(f.wake(), write)
}

// wake checks the job's version, and shows it to the next operation.
func (f *Found) wake() []space.Op {
	check := f.op(space.OpCheck)
	if check.Match = f.Entry.Version; f.State != space.JobDelayed {
		return []space.Op{check}
	}
	check.Target = uint64(space.JobDelayed)
	return []space.Op{check, f.op(space.OpWake)}
}

func (f *Found) op(code space.OpCode) space.Op {
	return space.Op{Code: code, Space: f.Space, Key: f.Entry.Key}
}
