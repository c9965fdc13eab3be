package sinktest

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
	"github.com/spacegrid/spacegrid/internal/encoding/structure/structuretest"
	"github.com/spacegrid/spacegrid/internal/entry/structop"
)

// RunStructures checks a datapump.ElementSink with lists, sets, sorted sets, maps and streams. open returns an empty
// one each time. Its Read adds elements to the content by passing a space.ElementPut for each to Content.Fold.
func RunStructures(t *testing.T, open func(*testing.T) Opened) {
	for _, x := range []struct {
		promise string
		check   func(*suite)
	}{
		{"elements arrive once, however often they are sent", (*suite).repeatedElements},
		{"structures stay whole through folds, restarts and resyncs", (*suite).pumpedElements},
		{"long IDs and large structures are kept and removed", (*suite).largeElements},
		{"a replay completes a structure that was held back", (*suite).deadElements},
	} {
		t.Run(x.promise, func(t *testing.T) {
			s := &suite{T: t, Opened: open(t), rng: rand.New(rand.NewPCG(1, 2)), src: fresh(3)}
			s.src.Apply(space.LevelCommand(space.LevelStructures))
			x.check(s)
		})
	}
}

// RandomStructures applies so many random commands to a few keys of space 1, which must exist: requests for every
// kind of structure, deletes, leases that end, and plain entries that replace structures or become one.
func (s *Source) RandomStructures(rng *rand.Rand, commands int) {
	s.Apply(space.LevelCommand(space.LevelStructures))
	for range commands {
		c := space.Command{Independent: true}
		for range 1 + rng.IntN(3)*rng.IntN(3) {
			c.Ops = append(c.Ops, randomStructureOp(rng))
		}
		s.Apply(c)
	}
}

func randomStructureOp(rng *rand.Rand) space.Op {
	kind := structure.List + structure.Kind(rng.IntN(5))
	o := space.Op{Space: 1, Key: []byte(kind.String())}
	switch n := rng.IntN(40); {
	case n == 0:
		o.Code, o.Value = space.OpWrite, []byte("plain")
	case n <= 3:
		o.Code = space.OpTake
	case n == 4:
		o.Code, o.Lease = space.OpRenew, time.Duration(1+rng.IntN(50))*time.Millisecond
	case n == 5:
		o.Code, o.Key, o.Kind = space.OpWrite, []byte(structure.Map.String()), space.KindFields
		o.Value = msgp.AppendString(msgp.AppendString(msgp.AppendMapHeader(nil, 1), "1"), "field")
	default:
		o = request(kind.String(), structuretest.Draw(rng, kind))
	}
	return o
}

func request(key string, r structure.Request) space.Op {
	o := structop.Op([]byte(key), r)
	o.Space = 1
	return o
}

func (e *Entries) foldElements(c *space.Change) {
	if e.Elements == nil {
		e.Elements = map[string]map[string]string{}
	}
	if e.Elements[string(c.Key)] == nil {
		e.Elements[string(c.Key)] = map[string]string{}
	}
	switch elements := e.Elements[string(c.Key)]; c.Op {
	case space.ElementPut:
		elements[string(c.Element)] = string(c.Value)
	case space.ElementRemoved:
		delete(elements, string(c.Element))
	default:
		maps.DeleteFunc(elements, func(id, _ string) bool { return id >= string(c.Element) && id <= string(c.Value) })
	}
}

// TakesElements implements datapump.ElementSink. It returns true.
func (*Memory) TakesElements() bool { return true }

// WriteElements implements datapump.ElementResync.
func (r *memoryResync) WriteElements(_ context.Context, _ *space.Definition, changes []space.Change) error {
	r.m.mu.Lock()
	defer r.m.mu.Unlock()
	for i := range changes {
		r.content.Fold(&changes[i])
	}
	return r.admit()
}

// TakesElements implements datapump.ElementSink for the wrapped sink.
func (p *Poisoned) TakesElements() bool { return datapump.TakesElements(p.FullSink) }

// WriteElements implements datapump.ElementResync.
func (r poisonedResync) WriteElements(ctx context.Context, def *space.Definition, changes []space.Change) error {
	return datapump.WriteElements(ctx, r.Resync, def, changes)
}

// holdsImage checks the sink against the partition itself, and not against its changes.
func (s *suite) holdsImage() {
	s.Helper()
	got, at := s.Read(s.src.Fence().Partition)
	if want := ContentOf(s.src.p.Image()); at.Seq != s.src.Last() || got.String() != want.String() {
		s.Fatalf("at %d of %d the sink holds\n%.4000s\nwant\n%.4000s", at.Seq, s.src.Last(), got, want)
	}
}

func (s *suite) repeatedElements() {
	s.fence(s.src.Fence())
	ends := []space.Seq{0}
	for range 12 {
		s.src.RandomStructures(s.rng, 12)
		s.must(s.apply(s.src.Section(ends[s.rng.IntN(len(ends))], s.src.Last())))
		s.holdsImage()
		ends = append(ends, s.src.Last())
	}
	s.src.Apply(space.DropCommand(1))
	s.must(s.apply(s.src.Section(0, s.src.Last())))
	s.holdsImage()
}

func (s *suite) pumpedElements() {
	resyncs := uint64(0)
	for round := range 9 {
		if s.src.RandomStructures(s.rng, 60); round%3 == 1 {
			s.src.Trim(s.src.Last())
		}
		if round%3 == 2 && s.Reopen != nil {
			s.Opened = s.Reopen()
		}
		resyncs += s.feed(s.Sink, s.src).Stats.Resyncs
		s.holdsImage()
	}
	if resyncs == 0 {
		s.Fatal("there was no resync")
	}
}

func (s *suite) do(key string, r structure.Request) {
	s.Helper()
	if reply := s.src.Apply(space.Command{Ops: []space.Op{request(key, r)}}); reply.Code != space.OK {
		s.Fatalf("%T is refused: %v", r, reply.Code)
	}
}

func (s *suite) largeElements() {
	push, long := &structure.Push{}, &structure.Put{Kind: structure.Set}
	for i := range 1100 {
		push.Values = append(push.Values, fmt.Append(nil, i))
	}
	for i := range 3 { // they differ only in their ends
		long.Elements = append(long.Elements, structure.Element{ID: fmt.Append(bytes.Repeat([]byte("x"), 5000), i)})
	}
	long.Elements = append(long.Elements, structure.Element{})
	for _, step := range []func(){
		func() { s.do("list", push); s.do("set", long); s.src.Trim(s.src.Last()) },
		func() { s.do("list", &structure.TrimList{Start: 1050, Stop: -2}) },
		func() { s.do("set", &structure.Remove{Kind: structure.Set, IDs: [][]byte{long.Elements[1].ID}}) },
		func() { s.do("list", push) },
		func() { s.src.Put(1, "list", "plain"); s.src.Put(1, "set", "plain") },
	} {
		step()
		s.feed(s.Sink, s.src)
		s.holdsImage()
	}
}

func (s *suite) deadElements() {
	for _, item := range []string{"a", PoisonPrefix, "b", "c", "d"} {
		s.do("list", &structure.Push{Values: [][]byte{[]byte(item)}})
	}
	sink := Poison(s.Sink)
	s.feed(sink, s.src)
	s.do("list", &structure.TrimList{Start: 3, Stop: -1})
	s.feed(sink, s.src)
	letters := s.letters()
	if got, _ := s.Read(3); len(got[1].Elements["list"]) != 1 || strings.Count(tell(letters), "!") != 1 {
		s.Fatalf("the sink holds\n%s\nand the letters %s", got, tell(letters))
	}
	sink.Cured.Store(true)
	s.must(sink.Replay(s.Context(), letters[0].ID()))
	s.lettersAre("")
	s.holdsImage()
}
