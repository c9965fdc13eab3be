// Package workerrun encodes one run of a method on a worker: what its member sends, and what it gets back. Neither has
// the identity of the call.
//
// A member does not trust a result. ParseResult accepts only what the commit of a transaction can contain, and the
// member then checks that against the rights of the worker's user.
package workerrun

import (
	"encoding/binary"
	"errors"
	"slices"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/wire"
	"github.com/spacegrid/spacegrid/internal/service/pubsub"
)

// format is the first byte of both messages. A process declines a run of a format that it does not know.
const format = 1

// ErrMalformed means that a message is damaged, has a later format, or has an operation that no run can produce.
var ErrMalformed = errors.New("workerrun: malformed message")

// Request is what a member sends.
type Request struct {
	Level     space.Level // of the partition of Key
	Key, Body []byte      // of the call
	Entries   []Entry
}

// Entry is what a space has under the call's key, as far as the member knows.
type Entry struct {
	space.Entry
	Space   space.ID
	Present bool
}

// Append appends the binary form of r.
func (r *Request) Append(dst []byte) []byte {
	size := 32 + len(r.Key) + len(r.Body)
	for i := range r.Entries {
		size += 48 + len(r.Entries[i].Value)
	}
	dst = append(slices.Grow(dst, size), format, byte(r.Level))
	dst = wire.AppendBytes(wire.AppendBytes(dst, r.Key), r.Body)
	for i := range r.Entries {
		e := &r.Entries[i]
		if dst = binary.AppendUvarint(dst, uint64(e.Space)); !e.Present {
			dst = append(dst, 0)
			continue
		}
		dst = append(dst, 1, byte(e.Kind))
		for _, n := range [...]uint64{uint64(e.Version), uint64(e.Deadline), e.Order, uint64(e.Attempts)} {
			dst = binary.AppendUvarint(dst, n)
		}
		dst = wire.AppendBytes(dst, e.Value)
	}
	return dst
}

// Parse reads what Append wrote into r, whose slices then alias b.
func (r *Request) Parse(b []byte) error {
	p := wire.NewParser(b)
	if p.Byte() != format {
		return ErrMalformed
	}
	*r = Request{Level: space.Level(p.Byte()), Key: p.Bytes(space.MaxKeyBytes), Body: p.Bytes(space.MaxValueBytes)}
	for p.Len() > 0 && p.Err() == nil {
		e := Entry{Space: space.ID(p.Uvarint()), Present: p.Byte() == 1}
		if e.Present {
			e.Key, e.Kind, e.Version, e.Deadline = r.Key, space.Kind(p.Byte()), space.Seq(p.Uvarint()), space.Time(p.Uvarint())
			e.Order, e.Attempts, e.Value = p.Uvarint(), int(min(p.Uvarint(), space.MaxAttempts)), p.Bytes(space.MaxValueBytes)
		}
		r.Entries = append(r.Entries, e)
	}
	if p.End() != nil {
		return ErrMalformed
	}
	return nil
}

// Outcome says how a handler has ended. The numbers are part of the protocol.
type Outcome uint8

// The outcomes of a run.
const (
	Returned Outcome = 0 // Body is its response
	Refused  Outcome = 1 // with a handler error or a panic; Body is the message
	Failed   Outcome = 2 // with any other error; Body is its text
	TimedOut Outcome = 3 // it may still run; Body says so
)

// Result is what a worker answers.
type Result struct {
	Outcome Outcome
	Code    string // of a refusal
	Body    []byte
	// Ops are the run's checks and then, if it has returned, its writes. Each has its partition in Home.
	Ops      []space.Op
	Messages []*pubsub.Message // to channels
}

// Append appends the binary form of r.
func (r *Result) Append(dst []byte) []byte {
	size := 32 + len(r.Code) + len(r.Body)
	for i := range r.Ops {
		size += 32 + len(r.Ops[i].Key) + len(r.Ops[i].Value)
	}
	dst = append(slices.Grow(dst, size), format, byte(r.Outcome))
	dst = binary.AppendUvarint(wire.AppendBytes(wire.AppendString(dst, r.Code), r.Body), uint64(len(r.Messages)))
	for _, m := range r.Messages {
		dst = wire.AppendBytes(wire.AppendString(dst, m.To.Name), m.Payload)
	}
	dst = (&space.Command{Ops: r.Ops}).Append(appendPartitions(dst, r.Ops))
	return dst
}

func appendPartitions(dst []byte, ops []space.Op) []byte {
	dst = binary.AppendUvarint(dst, uint64(2*len(ops)))
	for i := range ops {
		dst = binary.LittleEndian.AppendUint16(dst, uint16(ops[i].Home))
	}
	return dst
}

// ParseResult reads what Result.Append wrote, for a grid with the given number of partitions. The result aliases b.
// One with more than [space.MaxOps] operations is malformed too.
func ParseResult(b []byte, partitions int) (Result, error) {
	p := wire.NewParser(b)
	if p.Byte() != format {
		return Result{}, ErrMalformed
	}
	r := Result{Outcome: Outcome(p.Byte()), Code: p.String(space.MaxValueBytes), Body: p.Bytes(space.MaxCommandBytes)}
	for n := p.Uvarint(); n > 0 && p.Err() == nil; n-- {
		to := pubsub.Topic{Kind: pubsub.Channel, Name: p.String(pubsub.MaxNameBytes)}
		r.Messages = append(r.Messages, &pubsub.Message{To: to, Payload: p.Bytes(pubsub.MaxPayloadBytes)})
	}
	homes := p.Bytes(2 * space.MaxOps)
	c := space.Command{Ops: make([]space.Op, 0, len(homes)/2)}
	if rest := p.Rest(); p.End() != nil || space.DecodeCommand(&c, rest) != nil || len(homes) != 2*len(c.Ops) || r.Outcome > TimedOut {
		return Result{}, ErrMalformed
	}
	for i := range c.Ops {
		o := &c.Ops[i]
		if o.Home = space.PartitionID(binary.LittleEndian.Uint16(homes[2*i:])); int(o.Home) >= partitions || !ofRun(o, r.Outcome == Returned) {
			return Result{}, ErrMalformed
		}
	}
	if r.Outcome != Returned && len(r.Messages) > 0 {
		return Result{}, ErrMalformed
	}
	r.Ops = c.Ops
	return r, nil
}

// ofRun reports whether the commit of a transaction can have an operation.
func ofRun(o *space.Op, writes bool) bool {
	if o.Wait != 0 || o.Txn != (space.TxnID{}) || o.Label != nil {
		return false
	}
	switch o.Code {
	case space.OpCheck, space.OpCheckMatch:
		return true
	case space.OpWrite, space.OpTake, space.OpAck, space.OpStructure, space.OpRenew, space.OpWake, space.OpDelay:
		return writes
	default:
		return false
	}
}
