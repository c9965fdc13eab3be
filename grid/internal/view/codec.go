package view

import (
	"encoding/binary"
	"math"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/pending"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/wire"
)

// requestKind is the first byte of a request between views. The ID of the space follows.
type requestKind uint8

const (
	requestProbe requestKind = 1 // how far have the partitions come?
	requestRelay requestKind = 2 // a stream of items
	requestLink  requestKind = 3 // a stream: the member's version vector, then batches of updates
	requestPush  requestKind = 4 // a batch of updates, in the other direction of a link
	requestWall  requestKind = 5 // the member's wall clock
)

const maxReasonBytes = 1 << 10

func newRequest(kind requestKind, id space.ID) []byte {
	return binary.AppendUvarint([]byte{byte(kind)}, uint64(id))
}

func appendProbe(id space.ID, relayed, flush bool) []byte {
	return wire.AppendBool(wire.AppendBool(newRequest(requestProbe, id), relayed), flush)
}

func appendProgress(answer *progress, now space.Stamp) []byte {
	b := binary.AppendUvarint(nil, uint64(now))
	b = binary.AppendUvarint(b, uint64(answer.age))
	return AppendPositions(b, answer.positions)
}

func parseProgress(b []byte, partitions int) (answer progress, now space.Stamp, err error) {
	p := wire.NewParser(b)
	now = space.Stamp(p.Uvarint())
	answer.age = time.Duration(min(p.Uvarint(), math.MaxInt64))
	if answer.positions = ParsePositions(p); answer.positions != nil && len(answer.positions) != partitions {
		p.Fail(wire.ErrMalformed)
	}
	return answer, now, p.End()
}

// AppendPositions appends a list of positions, which [ParsePositions] reads.
func AppendPositions(dst []byte, positions []Position) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(positions)))
	for _, at := range positions {
		dst = binary.AppendUvarint(appendPosition(dst, at.Position), uint64(at.LastChange))
		dst = binary.AppendVarint(dst, int64(at.Clock))
	}
	return dst
}

// ParsePositions reads a list of positions. An empty list is nil.
func ParsePositions(p *wire.Parser) (positions []Position) {
	for range parseCount(p) {
		positions = append(positions, Position{Position: parsePosition(p), LastChange: space.Seq(p.Uvarint()), Clock: space.Time(p.Varint())})
		if p.Err() != nil {
			return nil
		}
	}
	return positions
}

func appendPosition(dst []byte, at space.Position) []byte {
	return binary.AppendUvarint(wire.AppendBytes(dst, at.History[:]), uint64(at.Seq))
}

func parsePosition(p *wire.Parser) (at space.Position) {
	if copy(at.History[:], p.Bytes(len(at.History))) != len(at.History) {
		p.Fail(wire.ErrMalformed)
	}
	at.Seq = space.Seq(p.Uvarint())
	return at
}

// parseCount reads the length of a list, which cannot exceed the bytes that are left.
func parseCount(p *wire.Parser) int {
	n := p.Uvarint()
	if n > uint64(p.Len()) {
		p.Fail(wire.ErrMalformed)
		return 0
	}
	return int(n)
}

func appendRelay(id space.ID, from []space.Position) []byte {
	b := newRequest(requestRelay, id)
	for _, at := range from {
		b = appendPosition(b, at)
	}
	return b
}

func parsePositions(p *wire.Parser, partitions int) []space.Position {
	from := make([]space.Position, partitions)
	for i := range from {
		from[i] = parsePosition(p)
	}
	return from
}

func appendLink(id space.ID, link pending.LinkID, has pending.Vector) []byte {
	return appendVector(binary.AppendUvarint(newRequest(requestLink, id), uint64(link)), has)
}

func appendPush(id space.ID, link pending.LinkID) []byte {
	return binary.AppendUvarint(newRequest(requestPush, id), uint64(link))
}

// appendLinked returns the first message of a link. denied is why the client may not write, or nil.
func appendLinked(has pending.Vector, denied error) []byte {
	reason := ""
	if denied != nil {
		reason = denied.Error()
	}
	return wire.AppendString(appendVector(nil, has), reason[:min(len(reason), maxReasonBytes)])
}

func parseLinked(b []byte) (has pending.Vector, denied string, err error) {
	p := wire.NewParser(b)
	has, denied = parseVector(p), p.String(maxReasonBytes)
	return has, denied, p.End()
}

func appendVector(dst []byte, v pending.Vector) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(v)))
	for origin, stamp := range v {
		dst = binary.AppendUvarint(binary.AppendUvarint(dst, uint64(origin)), uint64(stamp))
	}
	return dst
}

func parseVector(p *wire.Parser) pending.Vector {
	v := pending.Vector{}
	for range parseCount(p) {
		origin := space.OriginID(p.Uvarint())
		v[origin] = space.Stamp(p.Uvarint())
	}
	return v
}

func appendWall(now time.Time) []byte { return binary.AppendUvarint(nil, uint64(now.UnixNano())) }

func parseWall(b []byte) (space.Stamp, error) {
	p := wire.NewParser(b)
	return space.Stamp(p.Uvarint()), p.End()
}

// itemBytes estimates the size of an encoded item with changes.
func itemBytes(it *Item) int {
	size := 32 + 20*len(it.Watermarks)
	for i := range it.Changes {
		size += 48 + len(it.Changes[i].Key) + len(it.Changes[i].Value)
	}
	return size
}

// appendItem appends an item: its header, and then its entries or changes in their own encoding.
func appendItem(dst []byte, it *Item) []byte {
	dst = binary.AppendUvarint(append(dst, byte(it.Kind)), uint64(it.Partition))
	dst = appendPosition(dst, it.Position)
	dst = binary.AppendUvarint(dst, uint64(len(it.Watermarks)))
	for _, m := range it.Watermarks {
		dst = binary.AppendUvarint(binary.AppendUvarint(dst, uint64(m.Origin)), uint64(m.Stamp))
	}
	dst = binary.AppendUvarint(dst, uint64(len(it.Entries)))
	dst = binary.AppendUvarint(dst, uint64(len(it.Changes)))
	for i := range it.Entries {
		dst = space.AppendEntry(dst, &it.Entries[i])
	}
	for i := range it.Changes {
		dst = it.Changes[i].Append(dst)
	}
	return dst
}

// parseItem reads one item into it, whose slices it reuses, and returns the bytes after it.
func parseItem(b []byte, it *Item) (rest []byte, err error) {
	p := wire.NewParser(b)
	*it = Item{
		Kind: ItemKind(p.Byte()), Partition: space.PartitionID(min(p.Uvarint(), space.MaxPartitions)), Position: parsePosition(p),
		Entries: it.Entries[:0], Changes: it.Changes[:0], Watermarks: it.Watermarks[:0],
	}
	for range parseCount(p) {
		it.Watermarks = append(it.Watermarks, pending.Watermark{Origin: space.OriginID(p.Uvarint()), Stamp: space.Stamp(p.Uvarint())})
	}
	entries, changes := parseCount(p), parseCount(p)
	if it.Kind < Changes || it.Kind > Reset {
		p.Fail(wire.ErrMalformed)
	}
	if err := p.Err(); err != nil {
		return nil, err
	}
	rest = b[len(b)-p.Len():]
	for i := 0; i < entries && err == nil; i++ {
		it.Entries = append(it.Entries, space.Entry{})
		it.Entries[i], rest, err = space.DecodeEntry(rest)
	}
	for i := 0; i < changes && err == nil; i++ {
		it.Changes = append(it.Changes, space.Change{})
		it.Changes[i], rest, err = space.DecodeChange(rest)
	}
	return rest, err
}
