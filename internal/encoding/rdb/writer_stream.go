package rdb

import (
	"bytes"
	"encoding/binary"
	"maps"
	"slices"

	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
)

// nodeEntries is the number of entries in each node but the last. It is fixed because the number of nodes comes before
// them, and low because a node is built in memory and an entry may have 1 MiB.
const nodeEntries = 32

// streamEncoder writes the entries of a stream as they come. It holds the groups until the end, because the format
// nests consumers and pending entries in their groups, and a structure keeps them apart.
type streamEncoder struct {
	state       structure.StreamState
	written     int // entries
	first, base structure.StreamID
	node        listpackBuilder
	names       [][]byte // that the entries of the node share
	groups      map[string]*heldGroup
	held        int // bytes
}

type heldGroup struct {
	info      *structure.GroupInfo
	consumers []structure.ConsumerInfo
	pending   []structure.PendingInfo
}

func (s *streamEncoder) begin(dst []byte, state structure.StreamState) []byte {
	*s = streamEncoder{state: state, node: listpackBuilder{b: s.node.b}}
	return appendLength(dst, uint64((state.Len+nodeEntries-1)/nodeEntries))
}

func (s *streamEncoder) addEntry(dst []byte, id structure.StreamID, value []byte) []byte {
	names, values := entryFields(value)
	if s.written == 0 {
		s.first = id
	}
	n := &s.node
	if s.written%nodeEntries == 0 {
		s.base, s.names = id, names
		n.begin()
		n.numbers(int64(min(nodeEntries, s.state.Len-s.written)), 0, int64(len(names)))
		n.texts(names...)
		n.numbers(0)
	}
	before, ms, seq := n.count, int64(id.Ms-s.base.Ms), int64(id.Seq-s.base.Seq)
	if slices.EqualFunc(names, s.names, bytes.Equal) {
		n.numbers(entrySharesNames, ms, seq)
		n.texts(values...)
	} else {
		n.numbers(0, ms, seq, int64(len(names)))
		for i := range names {
			n.texts(names[i], values[i])
		}
	}
	n.numbers(int64(n.count - before))
	if s.written++; s.written%nodeEntries != 0 && s.written != s.state.Len {
		return dst
	}
	return appendText(appendRawID(appendLength(dst, streamIDBytes), s.base), n.finish())
}

// entryFields returns the fields of an entry as text. Go programs can store any bytes, which become one field.
func entryFields(value []byte) (names, values [][]byte) {
	n, rest, err := msgp.ReadArrayHeader(value)
	if err != nil || n == 0 || n%2 != 0 || msgp.Check(value) != nil {
		return [][]byte{[]byte("value")}, [][]byte{value}
	}
	next := func() []byte {
		field := rest
		rest, _ = msgp.Skip(field)
		return AppendFieldText(nil, field[:len(field)-len(rest)])
	}
	for range n / 2 {
		names, values = append(names, next()), append(values, next())
	}
	return names, values
}

func (s *streamEncoder) addToGroup(x structure.Element) {
	x = structure.Element{ID: bytes.Clone(x.ID), Value: bytes.Clone(x.Value)}
	s.held += len(x.ID) + len(x.Value)
	if info, ok := structure.ParseGroup(x); ok {
		s.group(info.Name).info = &info
	} else if u, ok := structure.ParseConsumer(x); ok {
		g := s.group(u.Group)
		g.consumers = append(g.consumers, u)
	} else if p, ok := structure.ParsePending(x); ok {
		g := s.group(p.Group)
		g.pending = append(g.pending, p)
	}
}

func (s *streamEncoder) group(name []byte) *heldGroup {
	if s.groups == nil {
		s.groups = map[string]*heldGroup{}
	}
	if s.groups[string(name)] == nil {
		s.groups[string(name)] = &heldGroup{}
	}
	return s.groups[string(name)]
}

// end appends the state and the groups. ok is false if something names a group or a consumer that is missing.
func (s *streamEncoder) end(dst []byte) (_ []byte, ok bool) {
	dst = appendID(appendID(appendID(appendLength(dst, uint64(s.state.Len)), s.state.Last), s.first), s.state.MaxDeleted)
	dst = appendLength(appendLength(dst, uint64(s.state.Added)), uint64(len(s.groups)))
	for _, name := range slices.Sorted(maps.Keys(s.groups)) {
		if dst, ok = s.groups[name].append(dst); !ok {
			return dst, false
		}
	}
	s.groups = nil
	return dst, true
}

func (g *heldGroup) append(dst []byte) (_ []byte, ok bool) {
	if g.info == nil {
		return dst, false
	}
	dst = appendLength(appendID(appendText(dst, g.info.Name), g.info.Last), uint64(g.info.Read))
	dst = appendLength(dst, uint64(len(g.pending)))
	owned := map[string][]structure.StreamID{}
	for _, p := range g.pending {
		dst = appendLength(binary.LittleEndian.AppendUint64(appendRawID(dst, p.ID), uint64(p.Delivered)), uint64(p.Deliveries))
		owned[string(p.Consumer)] = append(owned[string(p.Consumer)], p.ID)
	}
	dst = appendLength(dst, uint64(len(g.consumers)))
	for _, u := range g.consumers {
		ids := owned[string(u.Name)]
		dst = appendLength(binary.LittleEndian.AppendUint64(appendText(dst, u.Name), uint64(u.Seen)), uint64(len(ids)))
		for _, id := range ids {
			dst = appendRawID(dst, id)
		}
		delete(owned, string(u.Name))
	}
	return dst, len(owned) == 0
}

func appendID(dst []byte, id structure.StreamID) []byte {
	return appendLength(appendLength(dst, id.Ms), id.Seq)
}

func appendRawID(dst []byte, id structure.StreamID) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(dst, id.Ms), id.Seq)
}

// listpackBuilder makes one listpack after another.
type listpackBuilder struct {
	b     []byte
	count int
	// redisOnly says that an item of this listpack or an earlier one has a trailer that Valkey 9 cannot read.
	redisOnly bool
}

func (p *listpackBuilder) begin() {
	p.b, p.count = append(p.b[:0], make([]byte, listpackHeaderBytes)...), 0
}

func (p *listpackBuilder) numbers(numbers ...int64) {
	for _, n := range numbers {
		start := len(p.b)
		switch {
		case n >= 0 && n < 1<<7:
			p.b = append(p.b, byte(n))
		case n == int64(int16(n)):
			p.b = binary.LittleEndian.AppendUint16(append(p.b, 0xf1), uint16(n))
		case n == int64(int32(n)):
			p.b = binary.LittleEndian.AppendUint32(append(p.b, 0xf3), uint32(n))
		default:
			p.b = binary.LittleEndian.AppendUint64(append(p.b, 0xf4), uint64(n))
		}
		p.endItem(start)
	}
}

func (p *listpackBuilder) texts(texts ...[]byte) {
	for _, text := range texts {
		start := len(p.b)
		switch n := len(text); {
		case n < 1<<6:
			p.b = append(p.b, 0x80|byte(n))
		case n < 1<<12:
			p.b = append(p.b, 0xe0|byte(n>>8), byte(n))
		default:
			p.b = binary.LittleEndian.AppendUint32(append(p.b, 0xf0), uint32(n))
		}
		p.b = append(p.b, text...)
		p.endItem(start)
	}
}

// endItem appends the length of the item, which is read backwards: all digits but the first have their high bit set.
func (p *listpackBuilder) endItem(start int) {
	n := uint64(len(p.b) - start)
	shift := 7 * (trailerBytes(n) - 1)
	for p.b = append(p.b, byte(n>>shift)); shift > 0; {
		shift -= 7
		p.b = append(p.b, byte(n>>shift)|0x80)
	}
	p.count, p.redisOnly = p.count+1, p.redisOnly || hasLeadingZero(n)
}

// finish returns the listpack, which is valid until the next begin.
func (p *listpackBuilder) finish() []byte {
	p.b = append(p.b, packedEnd)
	binary.LittleEndian.PutUint32(p.b, uint32(len(p.b)))
	binary.LittleEndian.PutUint16(p.b[4:], uint16(min(p.count, unknownCount)))
	return p.b
}
