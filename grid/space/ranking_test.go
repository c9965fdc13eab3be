package space

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/spacegrid/spacegrid/grid/space/internal/arena"
	"github.com/spacegrid/spacegrid/grid/space/predicate"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// TestPagesAreTheSortedSpace: the pages of a ranking over two partitions, put end to end, are all matches
// in order, with any index, direction and page size. A low scan limit may refuse a page but not change it.
func TestPagesAreTheSortedSpace(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		def := Definition{ID: 1, Name: "s", Shape: ShapeFields, ScanLimit: rapid.SampledFrom([]int{-1, 4}).Draw(t, "scan limit")}
		def.Indexes = slices.DeleteFunc(slices.Clone(allIndexes), func(x Index) bool { return rapid.IntRange(0, 2).Draw(t, x.Name) == 0 })
		partitions := []*Partition{New(0, History{1}), New(1, History{1})}
		for _, p := range partitions {
			applyOps(t, p, DefineCommand(&def))
		}
		for i := range rapid.IntRange(0, 60).Draw(t, "writes") {
			applyOps(t, partitions[i%2], Command{Ops: []Op{{Code: OpWrite, Space: 1, Key: fmt.Appendf(nil, "k%d", i%50), Kind: KindFields, Value: drawEntry(t)}}})
		}
		for range 6 {
			f := filter{}
			if rapid.Bool().Draw(t, "filtered") {
				f = drawFilter(t)
			}
			s := Sort{
				By:    rapid.SampledFrom([]string{"a", "b", "m.x", ""}).Draw(t, "by"),
				Limit: rapid.IntRange(1, 7).Draw(t, "limit"), Bytes: rapid.SampledFrom([]int{0, 0, 40}).Draw(t, "bytes"),
			}
			s.Descending = s.By != "" && rapid.Bool().Draw(t, "descending")
			got, code := allPages(t, partitions, &f, s)
			want := sortedByModel(partitions, &f, s)
			if code == CodeScanRefused && def.ScanLimit > 0 {
				want = want[:min(len(got), len(want))]
			}
			if !slices.Equal(got, want) {
				t.Fatalf("%+v: %v, %v; want %v", s, got, code, want)
			}
		}
	})
}

func allPages(t *rapid.T, partitions []*Partition, f *filter, s Sort) (keys []string, code Code) {
	var pred []byte
	if f.predicate != nil {
		pred = f.predicate.Append(nil)
	}
	for more := true; more && len(keys) < 100; more = s.After != nil {
		r, err := NewRanking(s)
		if err != nil {
			t.Fatal(err)
		}
		for _, p := range partitions {
			if code := p.Rank(r, 1, f.template, pred, false); code != OK {
				return keys, code
			}
		}
		var page []Entry
		if page, s.After = r.Page(); len(page) > s.Limit {
			t.Fatalf("a page of %d entries", len(page))
		}
		keys = append(keys, keysOf(page)...)
	}
	return keys, OK
}

func sortedByModel(partitions []*Partition, f *filter, s Sort) []string {
	var all []Entry
	for _, p := range partitions {
		p.Scan(1, 0, func(e Entry) bool {
			if _, has := msgp.FieldPath(e.Value, s.By); (has || s.By == "") && f.matches(e.Kind, e.Value) {
				all = append(all, e)
			}
			return true
		})
	}
	slices.SortFunc(all, func(a, b Entry) int {
		x, _ := msgp.FieldPath(a.Value, s.By)
		y, _ := msgp.FieldPath(b.Value, s.By)
		return cmp.Or(msgp.Compare(x, y), cmp.Compare(a.Order, b.Order), bytes.Compare(a.Key, b.Key))
	})
	if s.Descending {
		slices.Reverse(all)
	}
	return keysOf(all)
}

// TestAPageExaminesLittleMoreThanItHolds: with an ordered index, the entries examined for a page of 20 do
// not depend on the size of the space or on the position of the page, also among ties and with a filter.
// Without one, a small space is sorted and a large one is refused.
func TestAPageExaminesLittleMoreThanItHolds(t *testing.T) {
	for _, n := range []int{400, 4000} {
		p := New(0, History{1})
		applyOps(t, p, DefineCommand(&Definition{ID: 1, Name: "s", ScanLimit: 1200, Indexes: []Index{
			{Name: "at", Fields: []string{"at"}, Ordered: true},
			{Name: "tie", Fields: []string{"tie"}, Ordered: true},
			{Name: "recent", Fields: []string{"user", "at"}, Ordered: true},
			{Name: "batch", Fields: []string{"batch"}},
		}}))
		ops := make([]Op, n)
		for i := range ops {
			value := encodeValue(t, map[string]any{"at": i, "tie": 1, "user": i % 5, "batch": (i + 1) % n / 1100, "plain": i})
			ops[i] = Op{Code: OpWrite, Space: 1, Key: fmt.Append(nil, i), Kind: KindFields, Value: value}
		}
		applyOps(t, p, Command{Ops: ops})
		for _, c := range []struct {
			by, where string
			first     int // the key at the start of the first page; -1 if it is refused
			most      int // examined for a page
		}{
			{"at", "true", n - 1, 22},
			{"tie", "true", n - 1, 22},
			{"at", "user = 3", n - 2, 22},
			{"at", "at < 100", 99, 22},
			{"at", "user in (1, 3)", n - 2, 44},
			{"at", "batch = 0", n - 1, 1100}, // the walk finds one, reaches the scan limit, and the hash index takes over
			{"plain", "true", map[int]int{400: 399, 4000: -1}[n], 1222},
		} {
			where, err := predicate.Parse(c.where)
			if err != nil {
				t.Fatal(err)
			}
			sort := Sort{By: c.by, Descending: true, Limit: 20}
			for page := range 3 {
				r, _ := NewRanking(sort)
				s := rankSearch{sp: p.space(1), f: &filter{predicate: where}, ranking: r, keep: func(arena.Record) bool { return true }}
				code := s.run()
				entries, next := r.Page()
				if (code == CodeScanRefused) != (c.first < 0) || s.examined > c.most || code == OK && (len(slices.Compact(keysOf(entries))) != 20 || page == 0 && string(entries[0].Key) != fmt.Sprint(c.first)) {
					t.Errorf("%d entries, %+v, page %d: %v, examined %d, %v", n, c, page, code, s.examined, keysOf(entries))
				}
				sort.After = next
			}
		}
	}
}

// TestExtendedPredicatesNeedTheirLevel: below its level, a partition refuses a condition that replicas of an
// earlier release cannot decode, as those do.
func TestExtendedPredicatesNeedTheirLevel(t *testing.T) {
	p := New(0, History{1})
	applyOps(t, p, DefineCommand(&Definition{ID: 1, Name: "s"}))
	applyOps(t, p, Command{Ops: []Op{{Code: OpWrite, Space: 1, Key: []byte("k"), Kind: KindFields, Value: encodeValue(t, map[string]any{"a": "xyz"})}}})
	like, _ := predicate.Parse("a like '%y%'")
	take := Command{Ops: []Op{{Code: OpTakeMatch, Space: 1, Limit: 1, Predicate: like.Append(nil)}}}
	if r := applyOps(t, p, take); r.Results[0].Code != CodeInvalid {
		t.Errorf("below the level: %+v", r)
	}
	applyOps(t, p, LevelCommand(LevelStructures))
	if r := applyOps(t, p, take); r.Code != OK || len(r.Results[0].Entries) != 1 {
		t.Errorf("at the level: %+v", r)
	}
}

// The last entry of a page is not on the next one, even if it has got another order number meanwhile.
func TestAPageDoesNotRepeatItsCursor(t *testing.T) {
	page := func(after []byte, orderOfA uint64) ([]Entry, []byte) {
		r, err := NewRanking(Sort{Limit: 1, After: after})
		if err != nil {
			t.Fatal(err)
		}
		r.Add(Entry{Key: []byte("a"), Order: orderOfA})
		r.Add(Entry{Key: []byte("b"), Order: 9})
		return r.Page()
	}
	_, next := page(nil, 0)
	if entries, _ := page(next, 5); len(entries) != 1 || string(entries[0].Key) != "b" {
		t.Errorf("the second page is %+v", entries)
	}
}
