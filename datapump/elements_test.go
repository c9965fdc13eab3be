package datapump_test

import (
	"bytes"
	"context"
	"log/slog"
	"maps"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/datapump/sinktest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
	"github.com/spacegrid/spacegrid/internal/entry/structop"
)

// drain runs a pump until the sink has everything of a source.
func drain(t *testing.T, cfg datapump.Config, src *sinktest.Source) datapump.Stats {
	t.Helper()
	p, err := datapump.Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer p.Close()
	if err := p.Add(src.Fence().Partition, src); err != nil {
		t.Fatal(err)
	}
	if err := p.Flush(t.Context()); err != nil {
		t.Fatal(err)
	}
	return p.Status().Stats
}

// A sink that knows no structures holds exactly the plain entries, also after one has become a map and after a resync.
// The pump warns of what it leaves out.
func TestASinkWithoutElementsGetsNoStructure(t *testing.T) {
	src, memory, r := sinktest.NewSource(1, space.History{1}), sinktest.NewMemory(), rand.New(rand.NewPCG(3, 4))
	src.Define(1)
	var log bytes.Buffer
	cfg := datapump.Config{Sink: struct{ sinktest.FullSink }{memory}, Logger: slog.New(slog.NewTextHandler(&log, nil))}
	omitted := uint64(0)
	for round := range 150 {
		if src.RandomStructures(r, 4); round%20 == 19 {
			src.Trim(src.Last())
		}
		omitted += drain(t, cfg, src).Omitted
		want := src.At(src.Last())
		want[1].Elements = nil
		maps.DeleteFunc(want[1].ByKey, func(_, encoded string) bool {
			e, _, _ := space.DecodeEntry([]byte(encoded))
			return e.Kind.IsStructure()
		})
		if got, _ := memory.Read(1); got.String() != want.String() {
			t.Fatalf("round %d: the sink holds\n%s\nwant\n%s", round, got, want)
		}
	}
	if omitted == 0 || !strings.Contains(log.String(), "left out") {
		t.Errorf("%d changes count as omitted, and the log is %q", omitted, log.String())
	}
}

func listSource(requests ...structure.Request) *sinktest.Source {
	src := sinktest.NewSource(1, space.History{1})
	src.Define(1)
	src.Apply(space.LevelCommand(space.LevelStructures))
	for _, req := range requests {
		op := structop.Op([]byte("queue"), req)
		op.Space = 1
		src.Apply(space.Command{Ops: []space.Op{op}})
	}
	return src
}

// The items of a queue that come and go within a batch cost the sink nothing.
func TestElementsAreFolded(t *testing.T) {
	var requests []structure.Request
	for range 100 {
		requests = append(requests, &structure.Push{Values: [][]byte{{1}, {2}}}, &structure.Pop{Kind: structure.List, Span: structure.Everything()})
	}
	if stats := drain(t, datapump.Config{Sink: sinktest.NewMemory()}, listSource(requests...)); stats.Written != 101 {
		t.Errorf("the sink got %d of %d changes, want the definition and the 100 removals", stats.Written, stats.Read)
	}
}

// steppedSink records the sizes of the steps of a resync.
type steppedSink struct {
	*sinktest.Memory
	datapump.Resync

	steps []int
}

func (s *steppedSink) BeginResync(ctx context.Context, to datapump.Target) (_ datapump.Resync, err error) {
	s.Resync, err = s.Memory.BeginResync(ctx, to)
	return s, err
}

func (s *steppedSink) WriteElements(ctx context.Context, def *space.Definition, changes []space.Change) error {
	s.steps = append(s.steps, len(changes))
	return datapump.WriteElements(ctx, s.Resync, def, changes)
}

// A resync keeps to the size of a batch inside one structure.
func TestResyncCutsALargeStructure(t *testing.T) {
	src, sink := listSource(&structure.Push{Values: make([][]byte, 250)}), &steppedSink{Memory: sinktest.NewMemory()}
	src.Trim(src.Last())
	drain(t, datapump.Config{Sink: sink, BatchChanges: 100}, src)
	if got, _ := sink.Read(1); len(sink.steps) != 3 || sink.steps[0] != 100 || len(got[1].Elements["queue"]) != 250 {
		t.Errorf("steps of %v brought %d elements", sink.steps, len(got[1].Elements["queue"]))
	}
}
