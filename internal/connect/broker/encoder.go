package broker

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// Format is the layout of a sink's messages.
type Format string

// The formats.
const (
	Debezium    Format = "debezium"    // Debezium's change event envelope
	CloudEvents Format = "cloudevents" // CloudEvents 1.0 in binary mode
	Value       Format = "value"       // the value alone, or a tombstone
)

// Settings choose the format. A sink's settings embed them with `yaml:",inline"`.
type Settings struct {
	Format  Format `yaml:"format"`  // default Debezium
	Schemas bool   `yaml:"schemas"` // adds Kafka Connect's schema to each key and value; Debezium only
}

// Check reports what is wrong with the settings.
func (s Settings) Check() error {
	switch s.Format {
	case "", Debezium:
		return nil
	case CloudEvents, Value:
		if s.Schemas {
			return errors.New("schemas needs the format debezium")
		}
		return nil
	}
	return fmt.Errorf("format %q is unknown: use debezium, cloudevents or value", s.Format)
}

// Protocol selects the details of a format that depend on the broker.
type Protocol uint8

// The protocols.
const (
	// Kafka has CloudEvents headers that begin with "ce_", and a tombstone after Debezium's delete.
	Kafka Protocol = iota
	// NATS has headers that begin with "ce-", header values in printable ASCII, and exactly one
	// message for each event that has any.
	NATS
)

// Message is one message for a broker. Its slices are never written again, but may alias the key and
// value of the change.
type Message struct {
	Key     []byte // for partitioning and compaction in Kafka
	Value   []byte // nil is a tombstone, which differs from an empty value
	Headers []Header
}

// Header is a header of a message.
type Header struct {
	Name, Value string
}

// Event is a change with the context that messages need.
type Event struct {
	Partition space.PartitionID
	History   space.History
	// Space needs its Name and, with Settings.Schemas, its Fields.
	Space *space.Definition
	// Change of the kind space.Dropped stands for all of the partition's entries in the space.
	Change *space.Change
	// Snapshot is the seq of the snapshot that Change was read from, or 0 for a live change.
	Snapshot space.Seq
	// Time is when the sink handles the change. A partition's clock is not a wall clock.
	Time time.Time
}

// SnapshotChange returns the change that stands for an entry of a snapshot. Event.Snapshot must be set
// with it.
func SnapshotChange(id space.ID, e *space.Entry) space.Change {
	return space.Change{Seq: e.Version, Op: space.Written, Space: id, Kind: e.Kind, Key: e.Key, Value: e.Value}
}

// ResetChange returns the change that precedes a snapshot at seq, if consumers may hold older entries
// of the space from this partition. Event.Snapshot must be set with it.
func ResetChange(id space.ID, seq space.Seq) space.Change {
	return space.Change{Seq: seq, Op: space.Dropped, Space: id}
}

// action is what an event means to a consumer.
type action uint8

const (
	ignored action = iota
	created
	updated
	deleted
	read    // an entry of a snapshot
	reset   // the partition's entries of the space are void
	element // a change of a structure's elements
)

func (e *Event) action() action {
	switch e.Change.Op {
	case space.Written:
		if e.Snapshot != 0 {
			return read
		}
		return created
	case space.Updated, space.Released:
		return updated
	case space.Removed:
		return deleted
	case space.Dropped:
		return reset
	case space.ElementPut, space.ElementRemoved, space.ElementsRemoved:
		return element
	}
	return ignored // a definition or a claim changes no value
}

// cause says why entries are gone, or is empty.
func (e *Event) cause() string {
	switch {
	case e.Change.Op != space.Dropped:
		return e.Change.Cause.String()
	case e.Snapshot != 0:
		return "snapshot"
	}
	return "dropped"
}

// key returns the entry's key. A reset gets one too, because a compacted topic requires it.
func (e *Event) key() []byte {
	if e.action() == reset {
		return fmt.Appendf(nil, "spacegrid.reset.%s.%d", e.Space.Name, e.Partition)
	}
	return e.Change.Key
}

// transaction names the transaction over several partitions that made the change, or is empty.
func (e *Event) transaction() string {
	if e.Change.Txn == (space.TxnID{}) {
		return ""
	}
	return fmt.Sprintf("%016x-%d", e.Change.Txn.Session, e.Change.Txn.Number)
}

// Encoder turns events into messages. It is not safe for concurrent use.
type Encoder struct {
	settings Settings
	protocol Protocol
	cluster  string
	scratch  []byte // a message is built here and then copied, so that it takes one allocation
}

// NewEncoder returns an encoder for settings that have passed Check. cluster is the grid's name, by
// default "spacegrid".
func NewEncoder(s Settings, p Protocol, cluster string) *Encoder {
	return &Encoder{settings: s, protocol: p, cluster: cmp.Or(cluster, "spacegrid")}
}

// Append appends the messages of an event to dst: none for a definition or a claim, two for a delete
// in Debezium's format on Kafka, and otherwise one. It fails only if a value of fields is malformed.
// That is permanent, so the sink should refuse the change.
func (c *Encoder) Append(dst []Message, e *Event) ([]Message, error) {
	if e.action() == ignored {
		return dst, nil
	}
	if err := e.check(); err != nil {
		return dst, fmt.Errorf("broker: the value is malformed: %w", err)
	}
	switch c.settings.Format {
	case CloudEvents:
		return append(dst, c.cloudEvent(e)), nil
	case Value:
		return append(dst, c.valueMessage(e)), nil
	}
	m := Message{Key: c.keep(c.appendDebeziumKey(c.scratch, e))}
	m.Value = c.keep(c.appendEnvelope(c.scratch, e))
	dst = append(dst, m)
	if e.action() == deleted && c.protocol == Kafka {
		dst = append(dst, Message{Key: m.Key})
	}
	return dst, nil
}

// check validates the event's values of fields, so that the encoders need not.
func (e *Event) check() error {
	if len(e.Change.Before) > 0 {
		if err := checkFields(e.Change.Before); err != nil {
			return err
		}
	}
	if a := e.action(); a == deleted || a == reset || e.Change.Kind != space.KindFields {
		return nil
	}
	return checkFields(e.Change.Value)
}

func checkFields(value []byte) error {
	if msgp.KindOf(value) != msgp.Map {
		return msgp.ErrType
	}
	return msgp.Check(value)
}

// keep returns a copy of what was appended to the scratch buffer.
func (c *Encoder) keep(built []byte) []byte {
	c.scratch = built[:0]
	return bytes.Clone(built)
}

// body returns the value of a change as a message's whole body, with its media type.
func (c *Encoder) body(change *space.Change) (body []byte, mediaType string) {
	value := change.Value
	switch {
	case change.Kind.IsStructure():
		return c.structureBody(change)
	case change.Kind == space.KindFields:
		return c.keep(appendJSON(c.scratch, value)), "application/json"
	case value == nil:
		value = []byte{} // an empty value is no tombstone
	}
	return value, "application/octet-stream"
}

// valueMessage returns the message of the format Value. Its headers tell a consumer which entries a
// reset concerns.
func (c *Encoder) valueMessage(e *Event) Message {
	m := Message{Key: e.key(), Headers: append(make([]Header, 0, 4),
		Header{"spacegrid-space", c.headerText(e.Space.Name)},
		Header{"spacegrid-partition", decimal(e.Partition)},
		Header{"spacegrid-seq", decimal(e.Change.Seq)},
	)}
	last := Header{Name: "content-type"}
	switch e.action() {
	case reset:
		last = Header{"spacegrid-reset", e.cause()}
	case deleted:
		last = Header{"spacegrid-deleted", cmp.Or(e.cause(), "deleted")}
	default:
		m.Value, last.Value = c.body(e.Change)
	}
	m.Headers = append(append(m.Headers, last), structureHeaders(e.Change)...)
	return m
}

func decimal[T space.PartitionID | space.Seq](n T) string { return strconv.FormatUint(uint64(n), 10) }
