package remote

import (
	"encoding/binary"
	"time"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/wire"
)

// Kinds of requests. The numbers are part of the protocol: never reused.
const (
	callHandshake uint8 = 1
	callPiece     uint8 = 2 // the beginning of a request that is too large for one frame
	callFence     uint8 = 3
	callApply     uint8 = 4
	callBegin     uint8 = 5 // a resync, which the answer gives a number
	callWrite     uint8 = 6
	callFinish    uint8 = 7
	callAbort     uint8 = 8
	callList      uint8 = 9 // a stream of letters
	callReplay    uint8 = 10
	callDrop      uint8 = 11
	callElements  uint8 = 12 // a step of a resync
)

const (
	// pieceBytes is the size of the frames that a large request is cut into: small
	// enough for a slow link to take one before it counts as dead.
	pieceBytes = 1 << 20
	// DefaultRequestBytes bounds a request in all its pieces. A batch is at least one
	// command, and a command of the largest entries with their values before is
	// about that large.
	DefaultRequestBytes = 256 << 20
	// maxLetterBytes bounds the change of a dead letter: its value, the one before,
	// its key.
	maxLetterBytes = 2*space.MaxValueBytes + 64<<10
)

// parseCount reads a number of elements, each of which takes at least one byte.
func parseCount(p *wire.Parser, limit int) int {
	n := p.Uvarint()
	if n > uint64(limit) || n > uint64(p.Len()) {
		p.Fail(wire.ErrMalformed)
		return 0
	}
	return int(n)
}

func parsePartition(p *wire.Parser) space.PartitionID {
	v := p.Uvarint()
	if v >= space.MaxPartitions {
		p.Fail(wire.ErrMalformed)
		return 0
	}
	return space.PartitionID(v)
}

func parseSpaceID(p *wire.Parser) space.ID {
	v := p.Uvarint()
	if v > 1<<32-1 {
		p.Fail(wire.ErrMalformed)
		return 0
	}
	return space.ID(v)
}

func parseTime(p *wire.Parser) space.Time {
	v := p.Uvarint()
	if v > 1<<63-1 {
		p.Fail(wire.ErrMalformed)
		return 0
	}
	return space.Time(v)
}

func parseHistory(p *wire.Parser) (h space.History) {
	binary.BigEndian.PutUint64(h[:8], p.Uint64())
	binary.BigEndian.PutUint64(h[8:], p.Uint64())
	return h
}

func appendPosition(dst []byte, at space.Position) []byte {
	return binary.AppendUvarint(append(dst, at.History[:]...), uint64(at.Seq))
}

func parsePosition(p *wire.Parser) space.Position {
	return space.Position{History: parseHistory(p), Seq: space.Seq(p.Uvarint())}
}

func appendFence(dst []byte, f *datapump.Fence) []byte {
	dst = binary.AppendUvarint(dst, uint64(f.Partition))
	dst = append(dst, f.History[:]...)
	dst = appendPosition(dst, f.Origin)
	return binary.AppendUvarint(dst, uint64(f.Epoch))
}

func parseFence(p *wire.Parser) datapump.Fence {
	return datapump.Fence{
		Partition: parsePartition(p), History: parseHistory(p), Origin: parsePosition(p), Epoch: space.Epoch(p.Uvarint()),
	}
}

func appendTarget(dst []byte, t *datapump.Target) []byte {
	dst = appendFence(dst, &t.Fence)
	dst = binary.AppendUvarint(dst, uint64(t.Seq))
	return binary.AppendUvarint(dst, uint64(t.Clock))
}

func parseTarget(p *wire.Parser) datapump.Target {
	return datapump.Target{Fence: parseFence(p), Seq: space.Seq(p.Uvarint()), Clock: parseTime(p)}
}

// appendStanding names each key once, with the first of its letters: a key that is
// written all the time may have any number of them.
func appendStanding(dst []byte, s *datapump.Standing) []byte {
	type key struct {
		space space.ID
		key   string
	}
	at := map[key]int{}
	var held []datapump.HeldKey
	for _, h := range s.Held {
		k := key{h.Space, string(h.Key)}
		i, known := at[k]
		if !known {
			at[k] = len(held)
			held = append(held, h)
			continue
		}
		held[i].First = min(held[i].First, h.First)
	}
	for _, n := range [...]uint64{uint64(s.Seq), s.Settled, s.Letters, s.Parked, uint64(len(held))} {
		dst = binary.AppendUvarint(dst, n)
	}
	for _, h := range held {
		dst = wire.AppendBytes(binary.AppendUvarint(dst, uint64(h.Space)), h.Key)
		dst = binary.AppendUvarint(dst, uint64(h.First))
	}
	return dst
}

func parseStanding(b []byte) (datapump.Standing, error) {
	p := wire.NewParser(b)
	s := datapump.Standing{Seq: space.Seq(p.Uvarint()), Settled: p.Uvarint(), Letters: p.Uvarint(), Parked: p.Uvarint()}
	for range parseCount(p, p.Len()) {
		held := datapump.HeldKey{Space: parseSpaceID(p), Key: p.Bytes(space.MaxKeyBytes), First: space.Seq(p.Uvarint())}
		if p.Err() != nil {
			break
		}
		s.Held = append(s.Held, held)
	}
	return s, p.End()
}

// appendLetter leaves out what the change tells by itself.
func appendLetter(dst []byte, l *datapump.DeadLetter) []byte {
	dst = wire.AppendBool(dst, l.Parked)
	dst = binary.AppendVarint(dst, l.At.UnixNano())
	dst = wire.AppendString(dst, l.Reason[:min(len(l.Reason), datapump.MaxReasonBytes)])
	return wire.AppendBytes(dst, l.Change)
}

func parseLetter(p *wire.Parser) datapump.DeadLetter {
	l := datapump.DeadLetter{
		Parked: p.Bool(), At: time.Unix(0, p.Varint()), Reason: p.String(datapump.MaxReasonBytes), Change: p.Bytes(maxLetterBytes),
	}
	c, rest, err := space.DecodeChange(l.Change)
	if err != nil || len(rest) > 0 {
		p.Fail(wire.ErrMalformed)
	}
	l.Seq, l.Space, l.Key, l.Txn = c.Seq, c.Space, c.Key, c.Txn
	return l
}

func appendLetters(dst []byte, letters []datapump.DeadLetter) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(letters)))
	for i := range letters {
		dst = appendLetter(dst, &letters[i])
	}
	return dst
}

func parseLetters(p *wire.Parser) []datapump.DeadLetter {
	var letters []datapump.DeadLetter
	for range parseCount(p, p.Len()) {
		l := parseLetter(p)
		if p.Err() != nil {
			return nil
		}
		letters = append(letters, l)
	}
	return letters
}

func appendLetterID(dst []byte, id datapump.LetterID) []byte {
	return binary.AppendUvarint(binary.AppendUvarint(dst, uint64(id.Partition)), uint64(id.Seq))
}

func parseLetterID(p *wire.Parser) datapump.LetterID {
	return datapump.LetterID{Partition: parsePartition(p), Seq: space.Seq(p.Uvarint())}
}

// appendBatch puts the changes of all sections behind the sections: a change tells
// by itself where it ends.
func appendBatch(dst []byte, b *datapump.Batch) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(b.Sections)))
	for i := range b.Sections {
		s := &b.Sections[i]
		dst = binary.AppendUvarint(dst, uint64(s.Partition))
		dst = append(dst, s.History[:]...)
		for _, n := range [...]uint64{uint64(s.Epoch), uint64(s.After), uint64(s.Through), uint64(s.Clock), s.Settled} {
			dst = binary.AppendUvarint(dst, n)
		}
		dst = wire.AppendBool(dst, s.Folded)
		dst = appendLetters(dst, s.Dead)
		dst = binary.AppendUvarint(dst, uint64(len(s.Changes)))
	}
	for i := range b.Sections {
		for j := range b.Sections[i].Changes {
			dst = b.Sections[i].Changes[j].Append(dst)
		}
	}
	return dst
}

// parseBatch reads a batch, whose changes alias b. No two of its sections are of
// one partition: sinks rely on that.
func parseBatch(b []byte) (*datapump.Batch, error) {
	p := wire.NewParser(b)
	var batch datapump.Batch
	var counts []uint64
	seen := map[space.PartitionID]struct{}{}
	for range parseCount(p, space.MaxPartitions) {
		s := datapump.Section{
			Partition: parsePartition(p), History: parseHistory(p), Epoch: space.Epoch(p.Uvarint()), After: space.Seq(p.Uvarint()),
			Through: space.Seq(p.Uvarint()), Clock: parseTime(p), Settled: p.Uvarint(), Folded: p.Bool(), Dead: parseLetters(p),
		}
		counts = append(counts, p.Uvarint())
		if _, twice := seen[s.Partition]; twice {
			p.Fail(wire.ErrMalformed)
		}
		if p.Err() != nil {
			break
		}
		seen[s.Partition] = struct{}{}
		batch.Sections = append(batch.Sections, s)
	}
	rest := p.Rest()
	if err := p.End(); err != nil {
		return nil, err
	}
	for i := range batch.Sections {
		for range counts[i] {
			c, after, err := space.DecodeChange(rest)
			if err != nil {
				return nil, err
			}
			rest = after
			batch.Sections[i].Changes = append(batch.Sections[i].Changes, c)
		}
	}
	if len(rest) > 0 {
		return nil, wire.ErrTrailing
	}
	return &batch, nil
}

// appendStep puts the entries at the end, as appendBatch does with changes.
func appendStep(dst []byte, def *space.Definition, entries []space.Entry) []byte {
	dst = wire.AppendBytes(dst, space.AppendDefinition(nil, def))
	for i := range entries {
		dst = space.AppendEntry(dst, &entries[i])
	}
	return dst
}

// parseStep reads a step of a resync, whose entries alias the body.
func parseStep(p *wire.Parser) (space.Definition, []space.Entry, error) {
	encoded, rest := p.Bytes(p.Len()), p.Rest()
	if err := p.End(); err != nil {
		return space.Definition{}, nil, err
	}
	def, err := space.DecodeDefinition(encoded)
	var entries []space.Entry
	for len(rest) > 0 && err == nil {
		var e space.Entry
		if e, rest, err = space.DecodeEntry(rest); err == nil {
			entries = append(entries, e)
		}
	}
	return def, entries, err
}
