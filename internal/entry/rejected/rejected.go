// Package rejected encodes the job that stands for a transaction which a shared table has rejected. The sink encodes it,
// the reader's host puts it into its queue, and a unit's function gets it.
package rejected

import (
	"errors"
	"fmt"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/encoding/order"
)

const (
	// MaxJobBytes limits a job. The rest of an entry is left for the record of its failed attempts.
	MaxJobBytes = space.MaxValueBytes - 16<<10
	// maxReasonBytes limits the reason, which may quote values.
	maxReasonBytes = 4 << 10
	// writeOverhead is at least what a write takes beyond its space and its key, if it has no values.
	writeOverhead = 64
)

// ErrMalformed means that an entry is not the job of a rejected transaction.
var ErrMalformed = errors.New("rejected: the entry is not a rejected transaction")

// Job is a rejected transaction.
type Job struct {
	Reason string
	At     time.Time
	Writes []Write
	// Incomplete says that the values, and perhaps the last writes, did not fit into MaxJobBytes.
	Incomplete bool
	// Origin is zero unless the transaction was that of a call, or of a write with an idempotency key.
	Origin order.Origin
}

// Pending is a transaction whose verdict a test has yet to give, in a grid whose tables are ordinary spaces.
type Pending struct {
	Number uint64 `grid:"number"`
	// Job is the encoded Job in case that it is rejected, and Note the order.Note with its waiting jobs.
	Job  []byte `grid:"job"`
	Note []byte `grid:"note"`
}

// Write is what a transaction has done to an entry. Before and After are its fields, or nil if it was absent.
type Write struct {
	Space         string
	Key           []byte
	Before, After []byte
}

// Queue returns the definition of the space that gets the jobs of a shared table's space.
func Queue(name string) space.Definition {
	return space.Definition{Name: name + "-rejected", Shape: space.ShapeFields}
}

// Encode returns the fields of the job, whatever their size.
func (j *Job) Encode() []byte {
	fields, called := 4, j.Origin.Method != "" || len(j.Origin.Answer) > 0
	if called {
		fields++
	}
	b := msgp.AppendTime(msgp.AppendString(msgp.AppendMapHeader(nil, fields), "at"), j.At)
	if called {
		b = appendOrigin(msgp.AppendString(b, "origin"), &j.Origin)
	}
	b = msgp.AppendString(msgp.AppendString(b, "reason"), strings.ToValidUTF8(j.Reason[:min(len(j.Reason), maxReasonBytes)], "\ufffd"))
	b = msgp.AppendArrayHeader(msgp.AppendString(b, "writes"), len(j.Writes))
	for _, w := range j.Writes {
		b = appendKey(msgp.AppendString(msgp.AppendMapHeader(b, 4), "key"), w.Key)
		b = appendFields(msgp.AppendString(b, "after"), w.After)
		b = msgp.AppendString(msgp.AppendString(b, "space"), w.Space)
		b = appendFields(msgp.AppendString(b, "before"), w.Before)
	}
	return msgp.AppendBool(msgp.AppendString(b, "incomplete"), j.Incomplete)
}

// appendOrigin appends the fields of an origin, in canonical order.
func appendOrigin(b []byte, o *order.Origin) []byte {
	b = msgp.AppendString(msgp.AppendString(msgp.AppendMapHeader(b, 6), "unit"), strings.ToValidUTF8(o.Unit, "\ufffd"))
	b = msgp.AppendBytes(msgp.AppendString(b, "nonce"), o.Nonce)
	b = appendKey(msgp.AppendString(b, "answer"), o.Answer)
	b = msgp.AppendString(msgp.AppendString(b, "method"), strings.ToValidUTF8(o.Method, "\ufffd"))
	b = msgp.AppendBytes(msgp.AppendString(b, "request"), o.Request)
	return appendKey(msgp.AppendString(b, "request_id"), []byte(o.RequestID))
}

// originOf is the inverse of appendOrigin. A field that is absent, malformed or empty is nil.
func originOf(value []byte) order.Origin {
	read := func(name string) []byte {
		if b, _, err := readKey(field(value, name)); err == nil && len(b) > 0 {
			return b
		}
		return nil
	}
	return order.Origin{
		Unit: string(read("unit")), Method: string(read("method")), RequestID: string(read("request_id")),
		Request: read("request"), Answer: read("answer"), Nonce: read("nonce"),
	}
}

// appendKey appends a key as a text if it is one, so that people can read it.
func appendKey(b, key []byte) []byte {
	if utf8.Valid(key) {
		return msgp.AppendString(b, key)
	}
	return msgp.AppendBytes(b, key)
}

func readKey(b []byte) (key, rest []byte, err error) {
	if msgp.KindOf(b) == msgp.Bytes {
		return msgp.ReadBytes(b)
	}
	return msgp.ReadString(b)
}

// appendFields appends a value as a map, or as bytes if it is nested too deeply to be part of a job.
func appendFields(b, fields []byte) []byte {
	const outer = 3 // the job, its list of writes, and the write
	switch {
	case fields == nil:
		return msgp.AppendNil(b)
	case msgp.KindOf(fields) != msgp.Map || msgp.CheckIn(fields, outer) != nil:
		return msgp.AppendBytes(b, fields)
	}
	return append(b, fields...)
}

// WithoutValues returns a job that has only the keys, and only as many as fit into MaxJobBytes.
func (j *Job) WithoutValues() *Job {
	short, room := &Job{Reason: j.Reason, At: j.At, Incomplete: true, Origin: j.Origin}, MaxJobBytes-2*maxReasonBytes-2*order.MaxOriginBytes
	for _, w := range j.Writes {
		if room -= len(w.Space) + len(w.Key) + writeOverhead; room < 0 {
			break
		}
		short.Writes = append(short.Writes, Write{Space: w.Space, Key: w.Key})
	}
	return short
}

// Decode reads what Encode has written. The job aliases value.
func Decode(value []byte) (*Job, error) {
	reason, _, badReason := msgp.ReadString(field(value, "reason"))
	at, _, badTime := msgp.ReadTime(field(value, "at"))
	incomplete, _, badFlag := msgp.ReadBool(field(value, "incomplete"))
	n, rest, err := msgp.ReadArrayHeader(field(value, "writes"))
	j := &Job{Reason: string(reason), At: at, Incomplete: incomplete, Origin: originOf(field(value, "origin"))}
	for err = errors.Join(err, badReason, badTime, badFlag); err == nil && n > 0; n-- {
		name, _, badName := msgp.ReadString(field(rest, "space"))
		key, _, badKey := readKey(field(rest, "key"))
		j.Writes = append(j.Writes, Write{string(name), key, fieldsOf(field(rest, "before")), fieldsOf(field(rest, "after"))})
		rest, err = msgp.Skip(rest)
		err = errors.Join(err, badName, badKey)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrMalformed, err)
	}
	return j, nil
}

func field(value []byte, name string) []byte {
	v, _ := msgp.Field(value, name)
	return v
}

// fieldsOf is the inverse of appendFields.
func fieldsOf(encoded []byte) []byte {
	if msgp.KindOf(encoded) == msgp.Map {
		return encoded
	}
	fields, _, _ := msgp.ReadBytes(encoded)
	return fields
}
