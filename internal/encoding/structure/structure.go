package structure

import (
	"encoding/binary"
	"hash/crc32"
	"iter"
	"math"

	"github.com/spacegrid/spacegrid/internal/encoding/structure/internal/btree"
)

// Limits. They are part of the state machine: every replica refuses alike.
const (
	// MaxElementBytes bounds the ID of an element, and its value.
	MaxElementBytes = 1 << 20
	// MaxEdits bounds the elements that one request changes. A range of a list or stream counts as one.
	MaxEdits = 1 << 16
	// PageBytes bounds the elements of one result, apart from the last one.
	PageBytes = 2 << 20

	hashBytes  = 4
	scoreBytes = 8
)

// Kind is the type of a structure. The numbers are those of space.Kind.
type Kind uint8

// The kinds.
const (
	List      Kind = 2
	Set       Kind = 3
	SortedSet Kind = 4
	Map       Kind = 5
	Stream    Kind = 6
)

// Valid reports whether k is one of the kinds.
func (k Kind) Valid() bool { return k >= List && k <= Stream }

// String returns the word used in events, exports and listings.
func (k Kind) String() string {
	if !k.Valid() {
		return "unknown"
	}
	return [...]string{"list", "set", "sorted_set", "map", "stream"}[k-List]
}

// hashed reports whether the tree orders the elements by a hash of their ID. That makes the hash a cursor
// for [Scan] that fits into a number, and stays valid under writes.
func (k Kind) hashed() bool { return k == Set || k == SortedSet || k == Map }

// key appends the tree's key for an ID.
func (k Kind) key(dst, id []byte) []byte {
	if k.hashed() {
		dst = binary.BigEndian.AppendUint32(dst, crc32.Checksum(id, crc32.MakeTable(crc32.Castagnoli)))
	}
	return append(dst, id...)
}

// Element is one element of a structure. Slices that this package returns never change, and must not be modified.
type Element struct{ ID, Value []byte }

// Score returns the value of a sorted set's element. Scores compare as their bytes do, and -0 is 0.
func Score(f float64) []byte {
	u := math.Float64bits(f)
	if f == 0 {
		u = 0
	}
	return binary.BigEndian.AppendUint64(nil, u^(uint64(int64(u)>>63)|1<<63))
}

// ScoreOf is the inverse of Score. It returns NaN for a value of another length.
func ScoreOf(value []byte) float64 {
	if len(value) != scoreBytes {
		return math.NaN()
	}
	u := binary.BigEndian.Uint64(value)
	return math.Float64frombits(u ^ (uint64(int64(^u)>>63) | 1<<63))
}

// Structure is the content of a structure at one moment. It is immutable, and safe for concurrent use.
type Structure struct {
	kind    Kind
	byID    btree.Tree
	byScore btree.Tree   // of a sorted set: the keys are score and member
	stream  *StreamState // of a stream; it is replaced and never modified
}

// Kind returns the type of the structure.
func (s *Structure) Kind() Kind { return s.kind }

// Len returns the number of elements. Of a stream it counts only the entries.
func (s *Structure) Len() int {
	if s.stream != nil {
		return s.stream.Len
	}
	return s.byID.Len()
}

// Bytes estimates the memory that the elements take.
func (s *Structure) Bytes() int64 { return int64(s.byID.Bytes() + s.byScore.Bytes()) }

// Payload returns the bytes of the elements alone. An element counts the same in any structure of its kind.
func (s *Structure) Payload() int64 { return int64(s.byID.Size()) }

// Root returns the value of the structure's entry, which [ParseRoot] reads.
func (s *Structure) Root() []byte { return s.AppendRoot(nil) }

// AppendRoot appends what Root returns.
func (s *Structure) AppendRoot(dst []byte) []byte {
	c := codec{b: dst}
	root := Root{Elements: s.byID.Len()}
	if s.stream != nil {
		root.StreamState = *s.stream
	}
	root.fields(&c, s.kind)
	return c.b
}

// All yields all elements, in an order that depends only on their IDs. A stream's groups follow its entries.
func (s *Structure) All() iter.Seq[Element] { return s.walk(s.byID, 0, s.byID.Len(), false) }

// ordered returns the tree by which the kind has ranks.
func (s *Structure) ordered() btree.Tree {
	if s.kind == SortedSet {
		return s.byScore
	}
	return s.byID
}

// walk yields the elements of one of the structure's trees, by rank.
func (s *Structure) walk(t btree.Tree, lo, hi int, reverse bool) iter.Seq[Element] {
	return func(yield func(Element) bool) {
		for key, value := range t.Range(lo, hi, reverse) {
			if !yield(s.element(t, key, value)) {
				return
			}
		}
	}
}

func (s *Structure) at(t btree.Tree, rank int) Element {
	key, value := t.At(rank)
	return s.element(t, key, value)
}

func (s *Structure) element(t btree.Tree, key, value []byte) Element {
	switch {
	case t == s.byScore:
		return Element{key[scoreBytes:], key[:scoreBytes:scoreBytes]}
	case s.kind.hashed():
		return Element{key[hashBytes:], value}
	}
	return Element{key, value}
}

// Root is what the entry of a structure says about it.
type Root struct {
	// Elements counts all elements, including a stream's groups, consumers and pending entries.
	Elements int
	// StreamState is zero for other kinds, except that Len is always set.
	StreamState
}

// ParseRoot reads the value of a structure's entry. ok is false if it is damaged.
func ParseRoot(kind Kind, value []byte) (root Root, ok bool) {
	c := codec{b: value, reading: true}
	if root.fields(&c, kind); kind != Stream {
		root.Len = root.Elements
	}
	return root, c.done() && kind.Valid() && root.Len >= 0 && root.Len <= root.Elements
}

func (r *Root) fields(c *codec, kind Kind) {
	if c.int(&r.Elements); kind == Stream {
		c.int(&r.Len)
		c.int(&r.Added)
		c.streamID(&r.Last)
		c.streamID(&r.MaxDeleted)
	}
}
