package space

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/spacegrid/spacegrid/internal/encoding/decimal"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/encoding/sortbound"
	"github.com/spacegrid/spacegrid/internal/encoding/sqltype"
)

// defaultSortBytes bounds a page, so that it fits into one answer of a member.
const defaultSortBytes = 4 << 20

// Sort describes one page of a query in the order of a field (keyset pagination).
//
// Entries are ordered by their values of the field as [msgp.Compare] orders them, then by order number,
// then by key. That is a total order over all partitions, and it depends on nothing but the entries, so a
// position in it is valid on every replica.
type Sort struct {
	// By is the path of the field, with dots. Entries that lack it are left out, except for the columns of
	// tables. If By is empty, all entries have the same value.
	By string
	// Descending reverses the whole order, including that of ties. It needs By.
	Descending bool
	// Decimal orders the values as decimal numbers. It needs LevelDecimal.
	Decimal bool
	// After is the position at which the previous page ended, from [Ranking.Page]. Empty is the start.
	After []byte
	// Limit is the maximum number of entries, at least 1.
	Limit int
	// Bytes ends the page with the entry at which keys and values reach this size. 0 means 4 MiB.
	Bytes int

	sql sortbound.SQLOrder
}

// hasKeys reports whether keys are ordered in place of the values.
func (s *Sort) hasKeys() bool { return s.Decimal || s.sql.Enum != "" || s.sql.Cast != 0 }

func (s *Sort) cast() sqltype.Cast { return sqltype.Cast(s.sql.Cast) }

// key returns the key of a value, for which it may use buffer.
func (s *Sort) key(buffer, value []byte) []byte {
	if s.Decimal {
		return decimal.Key(buffer, value)
	}
	if s.sql.Cast != 0 && s.sql.Enum == "" {
		return s.cast().Key(buffer, value)
	}
	return sqltype.Type(s.sql.Enum).AppendSortKey(buffer, value)
}

// valueIn returns the value of the sort field, and false if the entry is left out.
func (s *Sort) valueIn(fields []byte) ([]byte, bool) {
	v, ok := s.cast().Locate(fields, s.By)
	if !ok && s.sql.NullsLast {
		return encodedNull, true
	}
	return v, ok
}

// rankedEntry is an entry with its value of the sort field.
type rankedEntry struct {
	Entry
	by []byte
}

func (e *rankedEntry) size() int { return len(e.Key) + len(e.Value) }

// Ranking is a top-k selection: of the entries that are added in any order, it keeps those of one page.
// It keeps one more than the limit, to know whether a page follows. The same type collects the entries
// of a member's partitions and merges the answers of members. It is not safe for concurrent use.
//
// Deprecated: It is internal to the grid.
type Ranking struct {
	sort  Sort
	after *rankedEntry   // nil for the first page
	heap  []*rankedEntry // the last entry is on top
	bytes int
	key   []byte // scratch: the key of a decimal or a label
}

// NewRanking returns an empty ranking. It fails with ErrInvalid if s breaks the rules of its fields.
//
// Deprecated: It is internal to the grid.
func NewRanking(s Sort) (*Ranking, error) {
	if s.Limit < 1 || s.Bytes < 0 || s.Descending && s.By == "" {
		return nil, &Error{Code: CodeInvalid, Detail: "a sorted page needs a positive limit, and a field if it is descending"}
	}
	if t := sqltype.Type(s.sql.Enum); t != "" && (t.Kind() != sqltype.Enum || t.Check() != nil) {
		return nil, &Error{Code: CodeInvalid, Detail: "the enum of a sorted page is malformed"}
	}
	if !s.cast().Sorts() {
		return nil, &Error{Code: CodeInvalid, Detail: "the cast of a sorted page is unknown"}
	}
	s.Bytes = cmp.Or(s.Bytes, defaultSortBytes)
	r := &Ranking{sort: s}
	if len(s.After) > 0 {
		d := decoder{b: s.After}
		r.after = &rankedEntry{by: d.bytes(), Entry: Entry{Order: d.uvarint(), Key: d.bytes()}}
		if !d.done() || s.By != "" && !msgp.IsCanonical(r.after.by) {
			return nil, &Error{Code: CodeInvalid, Detail: "the cursor is damaged", Hint: "start again without it"}
		}
	}
	return r, nil
}

// Add offers an entry, which must not have been added before. The ranking keeps its slices.
func (r *Ranking) Add(e Entry) {
	x, ranks := r.ranked(&e)
	if !ranks || r.passed(&x) || r.full() && r.compare(&x, r.heap[0]) > 0 {
		return
	}
	if r.sort.hasKeys() {
		x.by = bytes.Clone(x.by)
	}
	later := func(a, b *rankedEntry) bool { return r.compare(a, b) > 0 }
	r.heap, r.bytes = append(r.heap, new(x)), r.bytes+x.size()
	siftUp(r.heap, later)
	for len(r.heap)-1 > r.sort.Limit || r.bytes-r.heap[0].size() >= r.sort.Bytes {
		last := len(r.heap) - 1
		r.bytes -= r.heap[0].size()
		r.heap[0], r.heap = r.heap[last], r.heap[:last]
		siftDown(r.heap, later)
	}
}

// ranked returns an entry with its sort value, which is valid until the next call, and false if it has none.
func (r *Ranking) ranked(e *Entry) (x rankedEntry, ok bool) {
	if x.Entry = *e; r.sort.By == "" {
		return x, true
	}
	x.by, ok = r.sort.valueIn(e.Value)
	if !ok || e.Kind != KindFields {
		return x, false
	}
	if r.sort.hasKeys() {
		r.key = append(r.key[:0], r.sort.key(r.key[:0], x.by)...)
		x.by = r.key
	}
	return x, true
}

// resultBound returns a ranking whose cursor is the last entry of the query that an OpCheckMatch validates. It is nil if
// all matches count. ok is false if the bound is malformed.
func (p *Partition) resultBound(encoded []byte) (r *Ranking, ok bool) {
	return parseBound(encoded, p.Level())
}

func parseBound(encoded []byte, level Level) (r *Ranking, ok bool) {
	if len(encoded) == 0 || level < LevelMethods {
		return nil, true
	}
	bound, ok := sortbound.Parse(encoded)
	if !ok || bound.Enum != "" && level < LevelConstraints || bound.NullsLast && level < LevelColumns {
		return nil, false
	}
	r, err := NewRanking(Sort{
		By: bound.By, Descending: bound.Descending, Decimal: bound.Decimal, sql: bound.SQLOrder, After: bound.Last, Limit: 1,
	})
	return r, err == nil
}

// withinBound reports whether an entry is at or before the cursor. A nil ranking has no bound.
func (r *Ranking) withinBound(e *Entry) bool {
	if r == nil {
		return true
	}
	x, ranks := r.ranked(e)
	return ranks && r.passed(&x)
}

// passed reports whether an entry is not after the cursor. The cursor's own entry counts whatever its order
// number is by now, because a pending write of an eventual space gets one only when it is committed.
func (r *Ranking) passed(x *rankedEntry) bool {
	return r.after != nil && (r.compare(x, r.after) <= 0 || bytes.Equal(x.Key, r.after.Key) && bytes.Equal(x.by, r.after.by))
}

func (r *Ranking) compare(a, b *rankedEntry) int {
	c := 0
	if r.sort.By != "" {
		c = msgp.Compare(a.by, b.by)
	}
	if r.sort.sql.NullsLast && (msgp.KindOf(a.by) == msgp.Nil || msgp.KindOf(b.by) == msgp.Nil) {
		c = -c
	}
	if c == 0 {
		c = cmp.Or(cmp.Compare(a.Order, b.Order), bytes.Compare(a.Key, b.Key))
	}
	if r.sort.Descending {
		return -c
	}
	return c
}

// full reports whether no entry after the last one can be kept. Once true, it stays true.
func (r *Ranking) full() bool { return len(r.heap) > r.sort.Limit || r.bytes >= r.sort.Bytes }

// Entries returns all kept entries in order, to be added to another ranking of the same Sort.
func (r *Ranking) Entries() []Entry {
	sorted := slices.Clone(r.heap)
	slices.SortFunc(sorted, r.compare)
	entries := make([]Entry, len(sorted))
	for i, x := range sorted {
		entries[i] = x.Entry
	}
	return entries
}

// Page returns the entries of the page in order, and the Sort.After of the next page, or nil if there is
// none. After a page that was ended by its size, the next one may be empty.
func (r *Ranking) Page() (entries []Entry, next []byte) {
	entries = r.Entries()
	if !r.full() {
		return entries, nil
	}
	entries = entries[:min(len(entries), r.sort.Limit)]
	last := &entries[len(entries)-1]
	var by []byte
	if r.sort.By != "" {
		by, _ = r.sort.valueIn(last.Value)
	}
	if r.sort.hasKeys() {
		by = r.sort.key(nil, by)
	}
	return entries, appendBytes(binary.AppendUvarint(appendBytes(nil, by), last.Order), last.Key)
}
