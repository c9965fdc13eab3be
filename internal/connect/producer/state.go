package producer

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/wire"
)

// letterOverhead is what a dead letter costs in memory beside its change, in bytes.
const letterOverhead = 128

// state is the decoded state of a Log. It has three kinds of records, and later versions may append
// fields to each:
//
//	mark/PARTITION          a mark
//	space/PARTITION/SPACE   a knownSpace
//	letter/PARTITION/SEQ    a dead letter
type state struct {
	partitions  map[space.PartitionID]*partition
	letterBytes int
}

// partition is what the sink knows about one partition of the grid.
type partition struct {
	mark
	spaces  map[space.ID]knownSpace
	letters []datapump.DeadLetter // sorted by Seq
}

// mark is a partition's watermark.
type mark struct {
	space.Position
	epoch   space.Epoch
	settled uint64 // see datapump.Standing
	// incomplete means that consumers have part of a snapshot, and that only a new one may follow.
	incomplete bool
	// lost means that consumers may have entries of any space, because earlier state is gone.
	lost bool
}

// knownSpace is a space that a partition has defined. The sink stores the definition itself, because
// the grid forgets a dropped space before the sink has sent its last changes.
type knownSpace struct {
	def  *space.Definition
	sent bool // consumers may have entries of it from this partition, so a snapshot needs a reset
}

func markKey(p space.PartitionID) string                  { return fmt.Sprintf("mark/%d", p) }
func spaceKey(p space.PartitionID, id space.ID) string    { return fmt.Sprintf("space/%d/%d", p, id) }
func letterKey(p space.PartitionID, seq space.Seq) string { return fmt.Sprintf("letter/%d/%d", p, seq) }

func (m *mark) encode() []byte {
	b := wire.AppendBytes(nil, m.History[:])
	for _, n := range [...]uint64{uint64(m.Seq), uint64(m.epoch), m.settled} {
		b = binary.AppendUvarint(b, n)
	}
	return wire.AppendBool(wire.AppendBool(b, m.incomplete), m.lost)
}

func (k knownSpace) encode() []byte {
	return wire.AppendBytes(wire.AppendBool(nil, k.sent), space.AppendDefinition(nil, k.def))
}

func encodeLetter(l *datapump.DeadLetter) []byte {
	b := binary.AppendVarint(wire.AppendBool(nil, l.Parked), l.At.UnixNano())
	b = wire.AppendString(b, l.Reason[:min(len(l.Reason), datapump.MaxReasonBytes)])
	return wire.AppendBytes(b, l.Change)
}

// partition returns the state of a partition, which is empty if the sink has not heard of it.
func (s *state) partition(id space.PartitionID) *partition {
	p := s.partitions[id]
	if p == nil {
		p = &partition{spaces: map[space.ID]knownSpace{}}
		s.partitions[id] = p
	}
	return p
}

// update applies records as a Log does. It keeps references to their values.
func (s *state) update(records map[string][]byte) error {
	for key, value := range records {
		if err := s.set(key, value); err != nil {
			return fmt.Errorf("producer: the broker's record %q of this sink's progress is damaged: %w", key, err)
		}
	}
	return nil
}

func (s *state) set(key string, value []byte) error {
	kind, rest, _ := strings.Cut(key, "/")
	if kind != "mark" && kind != "space" && kind != "letter" {
		return nil // LostKey, or a record of the Log itself
	}
	first, second, _ := strings.Cut(rest, "/")
	id, idErr := strconv.ParseUint(first, 10, 16)
	n, nErr := strconv.ParseUint(cmp.Or(second, "0"), 10, 64)
	if err := cmp.Or(idErr, nErr); err != nil {
		return err
	}
	p, fields := s.partition(space.PartitionID(id)), wire.NewParser(value)
	switch {
	case kind == "letter":
		return s.setLetter(p, space.Seq(n), value)
	case kind == "mark":
		copy(p.History[:], fields.Bytes(len(p.History)))
		p.Seq, p.epoch, p.settled = space.Seq(fields.Uvarint()), space.Epoch(fields.Uvarint()), fields.Uvarint()
		p.incomplete, p.lost = fields.Bool(), fields.Bool()
		return fields.Err()
	case value == nil:
		delete(p.spaces, space.ID(n))
		return nil
	}
	sent := fields.Bool()
	def, err := space.DecodeDefinition(fields.Bytes(math.MaxInt32))
	p.spaces[space.ID(n)] = knownSpace{&def, sent}
	return cmp.Or(fields.Err(), err)
}

func (s *state) setLetter(p *partition, seq space.Seq, value []byte) error {
	i, found := p.findLetter(seq)
	if found {
		s.letterBytes -= len(p.letters[i].Change) + letterOverhead
		p.letters = slices.Delete(p.letters, i, i+1)
	}
	if value == nil {
		return nil
	}
	fields := wire.NewParser(value)
	l := datapump.DeadLetter{
		Seq: seq, Parked: fields.Bool(), At: time.Unix(0, fields.Varint()),
		Reason: fields.String(datapump.MaxReasonBytes), Change: fields.Bytes(math.MaxInt32),
	}
	c, _, err := space.DecodeChange(l.Change)
	l.Space, l.Key, l.Txn = c.Space, c.Key, c.Txn
	p.letters = slices.Insert(p.letters, i, l)
	s.letterBytes += len(l.Change) + letterOverhead
	return cmp.Or(fields.Err(), err)
}

func (p *partition) findLetter(seq space.Seq) (int, bool) {
	return slices.BinarySearchFunc(p.letters, seq, func(l datapump.DeadLetter, seq space.Seq) int { return cmp.Compare(l.Seq, seq) })
}

// admit rejects a leader whose epoch has been fenced.
func (m *mark) admit(h space.History, e space.Epoch) error {
	if m.History == h && m.epoch > e {
		return fmt.Errorf("%w: epoch %d, here is %d", datapump.ErrFenced, m.epoch, e)
	}
	return nil
}

// bind returns the mark as a fence leaves it, or why the partition cannot continue from it.
func (m mark) bind(f *datapump.Fence) (mark, error) {
	switch err := m.admit(f.History, f.Epoch); {
	case err != nil:
		return m, err
	case m.incomplete:
		return m, &datapump.ForeignError{Partition: f.Partition, Offered: f.History} // holds nothing, so the pump resyncs
	case m.History != f.History && m.Position != f.Origin:
		return m, &datapump.ForeignError{Partition: f.Partition, Stored: m.Position, Offered: f.History}
	}
	m.History, m.epoch = f.History, f.Epoch
	return m, nil
}

// accept checks that a section continues the partition.
func (m *mark) accept(s *datapump.Section) error {
	switch err := m.admit(s.History, s.Epoch); {
	case err != nil:
		return err
	case m.History.IsZero() || m.incomplete:
		return &datapump.GapError{Partition: s.Partition, After: s.After} // the pump fences again
	case m.History != s.History:
		return &datapump.ForeignError{Partition: s.Partition, Stored: m.Position, Offered: s.History}
	case s.After > m.Seq:
		return &datapump.GapError{Partition: s.Partition, Has: m.Seq, After: s.After}
	case s.Through > m.Seq && s.Settled != m.settled && slices.ContainsFunc(s.Dead, func(l datapump.DeadLetter) bool { return l.Parked }):
		return datapump.ErrSettled
	}
	return nil
}
