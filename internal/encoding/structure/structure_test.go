package structure_test

import (
	"bytes"
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"reflect"
	"slices"
	"strconv"
	"testing"

	"github.com/spacegrid/spacegrid/internal/encoding/structure"
	"github.com/spacegrid/spacegrid/internal/encoding/structure/structuretest"
)

var kinds = []structure.Kind{structure.List, structure.Set, structure.SortedSet, structure.Map, structure.Stream}

func seeded(t *testing.T) *rand.Rand {
	t.Helper()
	seed := rand.Uint64()
	t.Log("seed", seed)
	return rand.New(rand.NewPCG(seed, 0))
}

// do runs a request in its decoded form, as a replica would.
func do(t testing.TB, e *structure.Editor, req structure.Request) structure.Result {
	t.Helper()
	decoded, err := structure.Decode(structure.Encode(nil, req))
	if err != nil {
		t.Fatalf("%T: %v", req, err)
	}
	r, refusal := e.DoWhole(decoded)
	if refusal != structure.Accepted {
		t.Fatalf("%T is refused: %d", req, refusal)
	}
	return r
}

func content(s *structure.Structure) string {
	if s == nil {
		return ""
	}
	return fmt.Sprintf("%x %q", s.Root(), slices.Collect(s.All()))
}

// Edits rebuild a structure, a refusal changes nothing, and earlier copies stay as they were.
func TestEditsRebuildEveryKind(t *testing.T) {
	r := seeded(t)
	for _, kind := range kinds {
		var e structure.Editor
		var follower *structure.Structure
		for range 1500 {
			before := e.Structure()
			was, req := content(before), structuretest.Draw(r, kind)
			decoded, err := structure.Decode(structure.Encode(nil, req))
			if err != nil || !bytes.Equal(structure.Encode(nil, decoded), structure.Encode(nil, req)) {
				t.Fatalf("%#v decodes as %#v: %v", req, decoded, err)
			}
			e.Edits = nil
			result, refusal := e.Do(decoded)
			now := content(e.Structure())
			if content(before) != was || (refusal != structure.Accepted || !result.Changed || !structure.Writes(req)) && now != was {
				t.Fatalf("%#v (refusal %d) has changed\n%s into\n%s", req, refusal, was, now)
			}
			b := structure.NewBuilder(kind, follower)
			for _, edit := range e.Edits {
				err = cmp.Or(err, b.Apply(edit))
			}
			if follower = nil; err == nil && e.Exists() {
				follower, err = b.Finish(e.AppendRoot(nil))
			}
			if err != nil || content(follower) != now {
				t.Fatalf("after %#v the edits give\n%s, want\n%s: %v", req, content(follower), now, err)
			}
		}
	}
}

// Inserts keep a list in order without renumbering, and a gap that is split at one pivot keeps short positions.
func TestListInsertsAnywhere(t *testing.T) {
	r := seeded(t)
	var e structure.Editor
	model := []string{"first", "last"}
	do(t, &e, &structure.Push{Values: [][]byte{[]byte("first"), []byte("last")}})
	for i := range 1200 {
		pivot, before := "last", true
		switch {
		case i >= 800:
			pivot, before = []string{model[r.IntN(len(model))], strconv.Itoa(i - 1)}[r.IntN(2)], r.IntN(2) == 0
		case i >= 400:
			pivot, before = "first", false
		}
		at := slices.Index(model, pivot)
		if !before {
			at++
		}
		model = slices.Insert(model, at, strconv.Itoa(i))
		do(t, &e, &structure.Insert{Pivot: []byte(pivot), Value: []byte(model[at]), Before: before})
		if id := e.Edits[len(e.Edits)-1].ID; i < 800 && len(id) > 16 {
			t.Fatalf("insert %d has a position of %d bytes", i, len(id))
		}
	}
	var got []string
	for x := range e.Structure().All() {
		got = append(got, string(x.Value))
	}
	if !slices.Equal(got, model) {
		t.Fatalf("the list is\n%v, want\n%v", got, model)
	}
}

// Scores compare as their bytes do, and come back as they were.
func TestScoresSortAsBytes(t *testing.T) {
	scores := []float64{math.Inf(-1), -1e300, -1, -math.SmallestNonzeroFloat64, 0, math.SmallestNonzeroFloat64, 1 << 53, math.Inf(1)}
	for i, f := range scores {
		if structure.ScoreOf(structure.Score(f)) != f || i > 0 && bytes.Compare(structure.Score(scores[i-1]), structure.Score(f)) >= 0 {
			t.Errorf("%v is encoded as %x", f, structure.Score(f))
		}
	}
	if !bytes.Equal(structure.Score(math.Copysign(0, -1)), structure.Score(0)) {
		t.Error("-0 differs from 0")
	}
}

// A read that is cut into pages returns every element once, and a pop stops at the page without losing any.
func TestPagesLoseNothing(t *testing.T) {
	const n = 50
	var list, set structure.Editor
	for i := range n {
		value := append(make([]byte, 100<<10), byte(i))
		do(t, &list, &structure.Push{Values: [][]byte{value}})
		do(t, &set, &structure.Put{Kind: structure.Set, Elements: []structure.Element{{ID: value}}})
	}
	lastBytes := func(r structure.Result) (last []byte) {
		for _, x := range r.Elements {
			b := x.ID
			if len(x.Value) > 0 {
				b = x.Value
			}
			last = append(last, b[len(b)-1])
		}
		return last
	}
	for _, c := range []struct {
		e    *structure.Editor
		req  structure.Request
		want int
	}{
		{&list, &structure.Read{Kind: structure.List, Span: structure.Span{Stop: -1, Reverse: true}}, n},
		{&list, &structure.Dump{Kind: structure.List, Offset: 1}, n - 1},
		{&set, &structure.Scan{Kind: structure.Set, Count: n}, n},
		{&set, &structure.Sample{Kind: structure.Set, Count: n - 1, Seed: 1}, n - 1},
	} {
		first, _ := c.e.Do(c.req)
		got := lastBytes(do(t, c.e, c.req))
		if slices.Sort(got); !first.More || len(got) != c.want || len(slices.Compact(got)) != c.want {
			t.Errorf("%T returns %v, with more than a page: %v", c.req, got, first.More)
		}
	}
	r := do(t, &list, &structure.Pop{Kind: structure.List, Span: structure.Everything()})
	if popped := lastBytes(r); !r.More || len(popped)+r.Len != n || !slices.IsSorted(popped) || popped[0] != 0 {
		t.Errorf("a pop returns %v and leaves %d", popped, r.Len)
	}
}

// A scan returns every member that stays, exactly once, whatever else is added and removed meanwhile.
func TestScanSurvivesWrites(t *testing.T) {
	var e structure.Editor
	put := func(name string) {
		do(t, &e, &structure.Put{Kind: structure.Set, Elements: []structure.Element{{ID: []byte(name)}}})
	}
	want, seen := map[string]int{}, map[string]int{}
	for i := range 500 {
		put("stays" + strconv.Itoa(i))
		put("goes" + strconv.Itoa(i))
		want["stays"+strconv.Itoa(i)] = 1
	}
	for cursor, i := uint64(0), 0; i == 0 || cursor != 0; i++ {
		r := do(t, &e, &structure.Scan{Kind: structure.Set, Cursor: cursor, Count: 3})
		for _, x := range r.Elements {
			if x.ID[0] == 's' {
				seen[string(x.ID)]++
			}
		}
		cursor = uint64(r.Numbers[0])
		put("comes" + strconv.Itoa(i))
		do(t, &e, &structure.Remove{Kind: structure.Set, IDs: [][]byte{[]byte("goes" + strconv.Itoa(i))}})
	}
	if !reflect.DeepEqual(seen, want) {
		t.Fatalf("the scan has seen %d of %d members, or some twice", len(seen), len(want))
	}
}

// A sequence takes effect completely or not at all.
func TestSequenceIsAtomic(t *testing.T) {
	var e structure.Editor
	push := &structure.Push{Values: [][]byte{[]byte("x")}}
	do(t, &e, push)
	was := fmt.Sprint(len(e.Edits), content(e.Structure()))
	do(t, &e, &structure.Sequence{Kind: structure.List})
	req, err := structure.Decode(structure.Encode(nil, &structure.Sequence{
		Kind: structure.List, Requests: [][]byte{structure.Encode(nil, push), structure.Encode(nil, &structure.SetAt{Index: 7})},
	}))
	if err != nil {
		t.Fatal(err)
	}
	if _, refusal := e.Do(req); refusal != structure.OutOfRange || fmt.Sprint(len(e.Edits), content(e.Structure())) != was {
		t.Fatalf("refusal %d leaves %s", refusal, content(e.Structure()))
	}
}

// Whatever decodes as a request runs without a panic, and leaves a structure that its root describes.
func FuzzRequest(f *testing.F) {
	r := rand.New(rand.NewPCG(1, 1))
	var filled []*structure.Structure
	for _, kind := range kinds {
		var e structure.Editor
		for range 40 {
			req := structuretest.Draw(r, kind)
			f.Add(structure.Encode(nil, req))
			e.Do(req)
		}
		filled = append(filled, e.Structure())
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		_, _ = structure.DecodeQuery(b)
		_, _ = structure.DecodeAnswer(b)
		for _, s := range append(filled, nil) {
			if a := (&structure.Query{Requests: [][]byte{b}}).Run(s); a.Kind != 0 {
				if _, ok := structure.ParseRoot(a.Kind, a.Root); !ok {
					t.Fatalf("the root %x is damaged", a.Root)
				}
			}
		}
	})
}

// BenchmarkSizes shows what a write and a rank cost in a large structure beside a small one. Each request gets an
// editor of its own, like a command with one operation.
func BenchmarkSizes(b *testing.B) {
	member := func(i int) []byte { return strconv.AppendInt([]byte("member:"), int64(i), 10) }
	zadd := func(i, score int) structure.Request {
		return &structure.Put{Kind: structure.SortedSet, Elements: []structure.Element{{ID: member(i), Value: structure.Score(float64(score))}}}
	}
	hset := func(i, n int) structure.Request {
		return &structure.Put{Kind: structure.Map, Elements: []structure.Element{{ID: member(i), Value: []byte{byte(n % 128)}}}}
	}
	push := func(i, _ int) structure.Request { return &structure.Push{Values: [][]byte{member(i)}} }
	for _, c := range []struct {
		name       string
		fill, next func(i, n int) structure.Request
	}{
		{"push+pop", push, func(i, n int) structure.Request {
			return []structure.Request{push(i, n), &structure.Pop{Kind: structure.List}}[n%2]
		}},
		{"zadd", zadd, zadd},
		{"zrank", zadd, func(i, _ int) structure.Request {
			return &structure.Get{Kind: structure.SortedSet, IDs: [][]byte{member(i)}, Ranked: true}
		}},
		{"hset", hset, hset},
	} {
		for _, size := range []int{1000, 1_000_000} {
			b.Run(fmt.Sprintf("%s/%d", c.name, size), func(b *testing.B) {
				var e structure.Editor
				for i := range size {
					e.Do(c.fill(i, i))
					e.Edits = e.Edits[:0]
				}
				for n := 0; b.Loop(); n++ {
					e.Reset(e.Structure())
					e.Do(c.next(rand.IntN(size), n))
				}
				b.ReportMetric(float64(e.Structure().Bytes())/float64(size), "B/element")
			})
		}
	}
}
