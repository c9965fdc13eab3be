package integration_test

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
	"github.com/spacegrid/spacegrid/internal/encoding/structure/structuretest"
	"github.com/spacegrid/spacegrid/internal/proof/groupstest"
)

// drawRequests runs random requests on a structure of each kind, and deletes one now and then. Some are refused.
func drawRequests(t *testing.T, g *grid.Grid, r *rand.Rand, n int) {
	t.Helper()
	b := g.NewBatch()
	for range n {
		kind := structure.List + structure.Kind(r.IntN(5))
		op := onDefault(t, g, kind.String(), structuretest.Draw(r, kind))
		if r.IntN(50) == 0 {
			op.Code, op.Value = space.OpTake, nil
		}
		b.Do(op)
	}
	must(t, g.Run(t.Context(), b))
}

// elementsOf returns the elements of the structures of drawRequests, by key and ID.
func elementsOf(t *testing.T, g *grid.Grid) map[[2]string]string {
	t.Helper()
	all := map[[2]string]string{}
	for kind := structure.List; kind <= structure.Stream; kind++ {
		for _, x := range runRequests(t, g, kind.String(), &structure.Dump{Kind: kind})[0].Elements {
			all[[2]string{kind.String(), string(x.ID)}] = string(x.Value)
		}
	}
	return all
}

// elementMirror follows the events of a watch.
type elementMirror struct {
	mu       sync.Mutex
	elements map[[2]string]string
	events   int
}

func mirrorOf(ctx context.Context, t *testing.T, g *grid.Grid, o grid.WatchOptions) *elementMirror {
	t.Helper()
	w, err := g.Watch(ctx, grid.DefaultSpace, o)
	must(t, err)
	m := &elementMirror{elements: map[[2]string]string{}}
	go func() {
		for e := range w.Events(ctx) {
			m.follow(&e, g.Partitions())
		}
	}()
	return m
}

func (m *elementMirror) follow(e *grid.Event, partitions int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	key, x := string(e.Entry.Key), e.Element
	if key != "" {
		m.events++
	}
	maps.DeleteFunc(m.elements, func(at [2]string, _ string) bool {
		return e.Kind == grid.Reset && space.PartitionOf([]byte(at[0]), partitions) == e.Partition ||
			at[0] == key && (e.Kind == grid.Removed || e.Kind == grid.ElementRemoved && at[1] == string(x.ID) ||
				e.Kind == grid.ElementsRemoved && at[1] >= string(x.ID) && at[1] <= string(x.Through))
	})
	if e.Kind == grid.ElementPut || e.Kind == grid.SnapshotElement {
		m.elements[[2]string{key, string(x.ID)}] = string(x.Value)
	}
}

// A watch with Elements has exactly the grid's elements, from either kind of snapshot and while a member is killed.
// Without the option it sees only entries, and with a filter nothing.
func TestWatchOfElements(t *testing.T) {
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		g, r := c.Dial(), rand.New(rand.NewPCG(1, 1))
		drawRequests(t, g, r, 200)
		large := bytes.Repeat([]byte("x"), structure.MaxElementBytes) // takes several pages, and several frames
		runRequests(t, g, "list", &structure.Push{Values: [][]byte{large, large, large}})
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		whole := []*elementMirror{
			mirrorOf(ctx, t, g, grid.WatchOptions{Elements: true}), mirrorOf(ctx, t, g, grid.WatchOptions{Elements: true, Consistent: true}),
		}
		entries, filtered := mirrorOf(ctx, t, g, grid.WatchOptions{}), mirrorOf(ctx, t, g, grid.WatchOptions{Elements: true, Where: grid.Where("n = 1")})
		for _, step := range []func(){
			func() {},
			func() {
				runRequests(t, g, "list", &structure.Push{Values: [][]byte{large, large, large, large, large}})
			},
			func() { c.Kill(c.Leader("list")); drawRequests(t, g, r, 200) },
		} {
			step()
			time.Sleep(10 * time.Second)
			synctest.Wait()
			for i, m := range whole {
				if want := elementsOf(t, g); !maps.Equal(m.elements, want) {
					t.Fatalf("watch %d has %d elements, which are not the %d of the grid", i, len(m.elements), len(want))
				}
			}
		}
		if len(entries.elements) > 0 || entries.events == 0 || filtered.events > 0 {
			t.Errorf("a plain watch has %d elements in %d events, and one with a filter %d events", len(entries.elements), entries.events, filtered.events)
		}
	}, groupstest.PerMember)
}

// A function gets elements only if it asks for them. Otherwise its status says that structures are left out.
func TestSinkFuncOptsIntoElements(t *testing.T) {
	simulateSite(t, func(t *testing.T, site *gridSite) {
		var mu sync.Mutex
		got := map[bool]int{}
		kind := func(elements bool) grid.SinkKind {
			k := grid.SinkFunc(func(_ context.Context, b *datapump.Batch) error {
				mu.Lock()
				defer mu.Unlock()
				for _, c := range b.Sections[0].Changes {
					if c.Kind.IsStructure() {
						got[elements]++
					}
				}
				return nil
			})
			k.Elements = elements
			return k
		}
		g := site.start(grid.Config{Partitions: 1, Sinks: map[string]grid.SinkKind{"all": kind(true), "plain": kind(false)}})
		runRequests(t, g, "list", &structure.Push{Values: [][]byte{nil}})
		for _, name := range []string{"all", "plain"} {
			must(t, g.AddSink(t.Context(), grid.SinkDefinition{Name: name, Kind: name}))
			must(t, g.FlushSink(t.Context(), name))
		}
		for _, s := range inspectSinks(t, g) {
			if warned := len(s.Warnings) > 0; warned != (s.Sink == "plain") || got[true] != 2 || got[false] != 0 {
				t.Errorf("sink %s warns %q; the functions got %v", s.Sink, s.Warnings, got)
			}
		}
	})
}

// A backup has the structures of its moment, and a grid starts from it. A typed
// read says what such an entry is.
func TestBackupOfStructures(t *testing.T) {
	site := newGridSite(t)
	g := site.start(grid.Config{Partitions: 2, Dir: t.TempDir()})
	drawRequests(t, g, rand.New(rand.NewPCG(2, 2)), 300)
	runRequests(t, g, "list", &structure.Push{Values: slices.Repeat([][]byte{make([]byte, structure.MaxElementBytes)}, 3)})
	want := elementsOf(t, g)
	var backup bytes.Buffer
	must(t, site.dial().Backup(t.Context(), &backup))
	dir := t.TempDir()
	must(t, restoreBackup(t, backup.Bytes(), dir))
	g = site.start(grid.Config{Dir: dir})
	if got := elementsOf(t, g); !maps.Equal(got, want) {
		t.Errorf("the restored grid has %d elements, which are not the %d of the backup", len(got), len(want))
	}
	if _, err := openSeats(t, g, grid.DefaultSpace).Read(t.Context(), "list"); !errors.Is(err, grid.ErrWrongKind) || !strings.Contains(err.Error(), "is a list") {
		t.Errorf("a typed read of a list: %v", err)
	}
}
