package integration_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/datapump"
	sinkfilter "github.com/spacegrid/spacegrid/datapump/filter"
	"github.com/spacegrid/spacegrid/datapump/sinktest"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/proof/groupstest"
)

// journal is a database that all members reach: a sink in memory with a journal
// of every change that it has ever carried out, each time it did.
type journal struct {
	*sinktest.Memory
	mu      sync.Mutex
	applied map[space.PartitionID][]space.Seq
	down    atomic.Bool
	lossy   atomic.Bool // the answer to a call is lost now and then, after it was carried out
	rng     *rand.Rand
}

var errDown = errors.New("the database is down")

func newJournal() *journal {
	return &journal{
		Memory: sinktest.NewMemory(), applied: map[space.PartitionID][]space.Seq{}, rng: rand.New(rand.NewPCG(1, 1)),
	}
}

// kind makes a kind of sink of whatever wraps the journal.
func kind(s datapump.Sink) grid.SinkKind {
	return grid.SinkKind{EveryChange: true, Open: func(context.Context, grid.SinkSettings) (datapump.Sink, error) { return s, nil }}
}

func (j *journal) Fence(ctx context.Context, f datapump.Fence) (datapump.Standing, error) {
	if j.down.Load() {
		return datapump.Standing{}, errDown
	}
	return j.Memory.Fence(ctx, f)
}

func (j *journal) Apply(ctx context.Context, b *datapump.Batch) error {
	if j.down.Load() {
		return errDown
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	before := map[space.PartitionID]space.Seq{}
	for i := range b.Sections {
		_, at := j.Read(b.Sections[i].Partition)
		before[b.Sections[i].Partition] = at.Seq
	}
	if err := j.Memory.Apply(ctx, b); err != nil {
		return err
	}
	for i := range b.Sections {
		s := &b.Sections[i]
		for k := range s.Changes {
			if s.Changes[k].Seq > before[s.Partition] {
				j.applied[s.Partition] = append(j.applied[s.Partition], s.Changes[k].Seq)
			}
		}
	}
	if j.lossy.Load() && j.rng.IntN(5) == 0 {
		return errors.New("the answer was lost")
	}
	return nil
}

// once checks that every change is in the journal once, in order, from the first.
func (j *journal) once(t *testing.T) {
	t.Helper()
	j.mu.Lock()
	defer j.mu.Unlock()
	for p, seqs := range j.applied {
		for i, seq := range seqs {
			if seq != space.Seq(i+1) {
				t.Fatalf("partition %d: entry %d of the journal is change %d", p, i+1, seq)
			}
		}
	}
}

// keys returns the keys that the database has of a space.
func (j *journal) keys(partitions int, id space.ID) []string {
	var keys []string
	for p := range partitions {
		c, _ := j.Read(space.PartitionID(p))
		if sp := c[id]; sp != nil {
			keys = slices.AppendSeq(keys, maps.Keys(sp.ByKey))
		}
	}
	slices.Sort(keys)
	return keys
}

type line struct {
	ID   string `grid:"id,key"`
	Text string `grid:"text"`
}

func openLines(t *testing.T, g *grid.Grid, name string) *grid.Space[line] {
	t.Helper()
	s, err := grid.OpenSpace[line](t.Context(), g, name)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func withSinks(kinds map[string]grid.SinkKind) gridtest.Option {
	return gridtest.WithConfig(func(c *grid.Config) { c.Sinks = kinds })
}

// A database that all leaders feed has every acknowledged write, each change once
// and in order, though leaders are killed, come back, and answers of the database
// are lost after it has committed.
func TestSinkOverLeaderKills(t *testing.T) {
	db := newJournal()
	db.lossy.Store(true)
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		ctx := t.Context()
		g := c.Dial()
		must(t, g.AddSink(ctx, grid.SinkDefinition{Name: "db", Kind: "journal", Required: true}))
		lines := openLines(t, g, "lines")
		var acked sync.Map
		var load sync.WaitGroup
		var quiet atomic.Bool
		for w := range 4 {
			load.Go(func() {
				for i := 0; !quiet.Load(); i++ {
					id := fmt.Sprintf("l-%d-%d", w, i)
					if _, err := lines.Write(ctx, line{ID: id, Text: "x"}); err != nil {
						t.Error(err)
						return
					}
					acked.Store(id, true)
					time.Sleep(100 * time.Millisecond)
				}
			})
		}
		for range 3 {
			time.Sleep(time.Second)
			victim := c.Leader("l-0-1")
			c.Kill(victim)
			time.Sleep(time.Second)
			c.Start(victim)
			c.Ready()
		}
		quiet.Store(true)
		load.Wait()
		must(t, g.FlushSink(ctx, "db"))
		db.once(t)
		def, err := g.Describe(ctx, "lines")
		must(t, err)
		have := db.keys(g.Partitions(), def.ID)
		n := 0
		for id := range acked.Range {
			n++
			if _, found := slices.BinarySearch(have, id.(string)); !found {
				t.Errorf("%v was acknowledged and is not in the database", id)
			}
		}
		if n != len(have) {
			t.Errorf("%d writes were acknowledged, the database has %d entries", n, len(have))
		}
	}, withSinks(map[string]grid.SinkKind{"journal": kind(db)}), groupstest.PerMember)
}

// A write that the database rejects becomes a dead letter: WaitDurable reports it, other changes
// keep flowing, and a replay delivers it.
func TestSinkDeadLetters(t *testing.T) {
	db := newJournal()
	poisoned := sinktest.Poison(db)
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		ctx := t.Context()
		g := c.Dial()
		must(t, g.AddSink(ctx, grid.SinkDefinition{Name: "db", Kind: "journal", Required: true}))
		def, err := g.CreateSpace(ctx, space.Definition{Name: "raw", Shape: space.ShapeBytes})
		must(t, err)
		write := func(key, value string) space.Seq {
			t.Helper()
			p := space.PartitionOf([]byte(key), g.Partitions())
			call := &cluster.Call{Partition: p, Ops: []space.Op{{Code: space.OpWrite, Space: def.ID, Key: []byte(key), Value: []byte(value)}}}
			g.Router().Do(ctx, []*cluster.Call{call})
			must(t, call.Err)
			return call.Reply.Results[0].Version
		}
		p := space.PartitionOf([]byte("{a}1"), g.Partitions())
		good := write("{a}1", "good")
		bad := write("{a}2", sinktest.PoisonPrefix)
		later := write("{a}2", "later")
		other := write("{a}3", "good")
		for _, seq := range []space.Seq{good, other} {
			must(t, g.WaitDurable(ctx, p, seq))
		}
		for _, seq := range []space.Seq{bad, later} {
			if err := g.WaitDurable(ctx, p, seq); !errors.Is(err, grid.ErrDeadLettered) {
				t.Fatalf("waiting for change %d, which is refused, ends with %v", seq, err)
			}
		}
		letters, err := g.DeadLetters(ctx, "db", grid.DeadLetterID{}, 10)
		must(t, err)
		if len(letters) != 2 || letters[0].Seq != bad || letters[0].Parked || !letters[1].Parked ||
			letters[0].Space != "raw" || string(letters[0].Key) != "{a}2" || string(letters[0].Value) != sinktest.PoisonPrefix {
			t.Fatalf("the dead letters are %+v", letters)
		}
		if err := g.ReplayDeadLetter(ctx, "db", letters[0].DeadLetterID); !errors.Is(err, grid.ErrConflict) {
			t.Fatalf("a replay that is refused again ends with %v", err)
		}
		poisoned.Cured.Store(true)
		must(t, g.ReplayDeadLetter(ctx, "db", letters[0].DeadLetterID))
		if err := g.ReplayDeadLetter(ctx, "db", letters[0].DeadLetterID); !errors.Is(err, grid.ErrNotFound) {
			t.Fatalf("a second replay ends with %v", err)
		}
		must(t, g.WaitDurable(ctx, p, later))
		must(t, g.WaitDurable(ctx, p, write("{a}2", "after")))
		if got := db.keys(g.Partitions(), def.ID); !slices.Equal(got, []string{"{a}1", "{a}2", "{a}3"}) {
			t.Errorf("the database has %v", got)
		}
	}, withSinks(map[string]grid.SinkKind{"journal": kind(poisoned)}), groupstest.PerMember)
}

// Any member tells of dead letters, also one that has not yet heard of their space.
func TestDeadLettersOfANewSpace(t *testing.T) {
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		ctx := t.Context()
		must(t, c.Member(0).AddSink(ctx, grid.SinkDefinition{Name: "db", Kind: "journal", Required: true}))
		for late := range 3 {
			key, name := "k", fmt.Sprint("space", late)
			for c.Leader(key) == late {
				key += "k"
			}
			g := c.Member(c.Leader(key))
			c.Await("both feed the sink", func() bool { return len(inspectSinks(t, g)) > 0 && len(inspectSinks(t, c.Member(late))) > 0 })
			c.Isolate(late)
			time.AfterFunc(200*time.Millisecond, c.Heal)
			def, err := g.CreateSpace(ctx, space.Definition{Name: name, Shape: space.ShapeBytes})
			must(t, err)
			call := &cluster.Call{
				Partition: space.PartitionOf([]byte(key), g.Partitions()),
				Ops:       []space.Op{{Code: space.OpWrite, Space: def.ID, Key: []byte(key), Value: []byte(sinktest.PoisonPrefix)}},
			}
			g.Router().Do(ctx, []*cluster.Call{call})
			must(t, call.Err)
			tells := func(member *grid.Grid) bool {
				b, err := member.Node().Operate(ctx, []byte(`{"do":"dead","sink":"db","limit":10,"anyone":true}`))
				must(t, err)
				var letters []grid.DeadLetter
				must(t, json.Unmarshal(b, &letters))
				return slices.ContainsFunc(letters, func(l grid.DeadLetter) bool { return l.Space == name })
			}
			c.Await("the change is refused", func() bool { return tells(g) })
			if !tells(c.Member(late)) {
				t.Fatalf("%s tells of no letter of %s", c.Name(late), name)
			}
		}
	}, withSinks(map[string]grid.SinkKind{"journal": kind(sinktest.Poison(newJournal()))}), groupstest.PerMember)
}

// When a required sink is down and the changes kept for it are as many as may be,
// writes are refused, with a reason that names the sink; taking goes on. Nothing
// is lost: when the sink is back, everything arrives and writes are taken again.
func TestHeldBack(t *testing.T) {
	db := newJournal()
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		ctx := t.Context()
		g := c.Dial()
		must(t, g.AddSink(ctx, grid.SinkDefinition{Name: "db", Kind: "journal", Required: true}))
		lines := openLines(t, g, "lines")
		db.down.Store(true)
		text := string(make([]byte, 4<<10))
		acked := 0
		var refused error
		for i := range 400 {
			if _, refused = lines.Write(ctx, line{ID: fmt.Sprint(i), Text: text}); refused != nil {
				break
			}
			acked++
			time.Sleep(10 * time.Millisecond)
		}
		var held *cluster.HeldBackError
		if !errors.Is(refused, grid.ErrHeldBack) || !errors.As(refused, &held) || held.Sinks != "db" {
			t.Fatalf("after %d writes the next ends with %v", acked, refused)
		}
		if acked*len(text) > 1<<20 {
			t.Errorf("%d writes of 4 KiB were taken, with room for 256 KiB", acked)
		}
		if _, err := lines.Take(ctx, "0"); err != nil {
			t.Errorf("taking is not held back: %v", err)
		}
		alarm := func() string { return inspectSinks(t, c.Member(0))[0].Alarm }
		c.Await("the alarm is raised", func() bool { return alarm() == "held back" })
		db.down.Store(false)
		c.Await("writes are taken again", func() bool {
			_, err := lines.Write(ctx, line{ID: "after", Text: text})
			return err == nil
		})
		c.Await("the alarm is over", func() bool { return alarm() == "ok" })
		must(t, g.FlushSink(ctx, "db"))
		db.once(t)
		def, err := g.Describe(ctx, "lines")
		must(t, err)
		// One was taken, one came after.
		if got := len(db.keys(g.Partitions(), def.ID)); got != acked {
			t.Errorf("the database has %d entries, want %d", got, acked)
		}
	}, withSinks(map[string]grid.SinkKind{"journal": kind(db)}), gridtest.WithConfig(func(c *grid.Config) {
		c.Tune = func(n *cluster.NodeConfig) {
			n.RetentionBytes, n.BacklogBytes, n.HoldBackWait = 64<<10, 256<<10, -1
		}
	}))
}

// An optional sink never blocks writes: after a long outage it restarts from a snapshot. A sink
// gets only the spaces in its definition.
func TestOptionalSink(t *testing.T) {
	db := newJournal()
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		ctx := t.Context()
		g := c.Dial()
		lines, other := openLines(t, g, "lines"), openLines(t, g, "other")
		must(t, g.AddSink(ctx, grid.SinkDefinition{Name: "db", Kind: "journal", Spaces: []string{"lines"}}))
		db.down.Store(true)
		text := string(make([]byte, 4<<10))
		for i := range 100 {
			for _, s := range []*grid.Space[line]{lines, other} {
				if _, err := s.Write(ctx, line{ID: fmt.Sprint(i), Text: text}); err != nil {
					t.Fatal(err)
				}
			}
			time.Sleep(50 * time.Millisecond)
		}
		db.down.Store(false)
		must(t, g.FlushSink(ctx, "db"))
		def, err := g.Describe(ctx, "lines")
		must(t, err)
		without, err := g.Describe(ctx, "other")
		must(t, err)
		if got := len(db.keys(g.Partitions(), def.ID)); got != 100 {
			t.Errorf("the database has %d entries, want 100", got)
		}
		if got := db.keys(g.Partitions(), without.ID); len(got) > 0 {
			t.Errorf("the database has %v of a space that it does not get", got)
		}
		resyncs := uint64(0)
		for i := range 3 {
			for _, s := range inspectSinks(t, c.Member(i)) {
				resyncs += s.Resyncs
			}
		}
		if resyncs == 0 {
			t.Error("nothing was trimmed: the test shows nothing")
		}
	}, withSinks(map[string]grid.SinkKind{"journal": kind(db)}), gridtest.WithConfig(func(c *grid.Config) {
		c.Tune = func(n *cluster.NodeConfig) { n.RetentionBytes, n.BacklogBytes = 64<<10, 128<<10 }
	}))
}

// Changes of a dropped space block no sink, even though its name is forgotten because all members
// have restarted since.
func TestSinkAfterADroppedSpace(t *testing.T) {
	db := newJournal()
	k := kind(db)
	k.Open = func(_ context.Context, s grid.SinkSettings) (datapump.Sink, error) {
		return sinkfilter.Sink(db, new(sinkfilter.Pipe), s.SpaceName), nil
	}
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		ctx := t.Context()
		g := c.Dial()
		lines, gone := openLines(t, g, "lines"), openLines(t, g, "gone")
		def, err := g.Describe(ctx, "lines")
		must(t, err)
		dropped, err := g.Describe(ctx, "gone")
		must(t, err)
		must(t, g.AddSink(ctx, grid.SinkDefinition{Name: "all", Kind: "journal", Required: true}))
		write := func(text string) {
			for i := range 20 {
				for _, s := range []*grid.Space[line]{lines, gone} {
					_, err := s.Write(ctx, line{ID: fmt.Sprint(i), Text: text})
					must(t, err)
				}
			}
		}
		write("first")
		must(t, g.FlushSink(ctx, "all"))
		db.down.Store(true)
		write("second")
		must(t, g.DropSpace(ctx, "gone"))
		for i := range 3 {
			c.Kill(i)
			c.Start(i)
			c.Ready()
			time.Sleep(time.Minute) // until it has its replicas again
		}
		db.down.Store(false)
		ctx, cancel := context.WithTimeout(ctx, 5*time.Minute)
		defer cancel()
		must(t, g.FlushSink(ctx, "all"))
		if got := len(db.keys(g.Partitions(), def.ID)); got != 20 {
			t.Errorf("the database has %d entries, want 20", got)
		}
		if got := db.keys(g.Partitions(), dropped.ID); len(got) > 0 {
			t.Errorf("the database has %v of a space that was dropped", got)
		}
	}, withSinks(map[string]grid.SinkKind{"journal": k}))
}

// FlushSink after AlterSink waits for the altered sink, not for the previous one.
func TestFlushAfterAlterSink(t *testing.T) {
	journals := map[string]*journal{"one": newJournal(), "two": newJournal()}
	k := grid.SinkKind{EveryChange: true, Open: func(_ context.Context, s grid.SinkSettings) (datapump.Sink, error) {
		return journals[s.Config], nil
	}}
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		ctx := t.Context()
		g := c.Dial()
		must(t, g.AddSink(ctx, grid.SinkDefinition{Name: "db", Kind: "journal", Config: "one"}))
		lines := openLines(t, g, "lines")
		def, err := g.Describe(ctx, "lines")
		must(t, err)
		for i := range 20 {
			_, err := lines.Write(ctx, line{ID: fmt.Sprint(i)})
			must(t, err)
		}
		must(t, g.FlushSink(ctx, "db"))
		must(t, g.AlterSink(ctx, "db", grid.SinkAlteration{Config: new("two")}))
		must(t, g.FlushSink(ctx, "db"))
		if got := len(journals["two"].keys(g.Partitions(), def.ID)); got != 20 {
			t.Errorf("after the flush the new database has %d of 20 entries", got)
		}
	}, withSinks(map[string]grid.SinkKind{"journal": k}), groupstest.PerMember)
}

// A wait that times out reports the timeout and not an indeterminate outcome, because waiting
// changes nothing.
func TestWaitsThatEndLeaveNothingOpen(t *testing.T) {
	db := newJournal()
	db.down.Store(true)
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		g := c.Dial()
		must(t, g.AddSink(t.Context(), grid.SinkDefinition{Name: "db", Kind: "journal", Required: true}))
		lines := openLines(t, g, "lines")
		version, err := lines.Write(t.Context(), line{ID: "a"})
		must(t, err)
		for what, wait := range map[string]func(context.Context) error{
			"a flush": func(ctx context.Context) error { return g.FlushSink(ctx, "db") },
			"a wait for a durable write": func(ctx context.Context) error {
				return g.WaitDurable(ctx, space.PartitionOf([]byte("a"), g.Partitions()), version)
			},
		} {
			ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
			if err := wait(ctx); !errors.Is(err, context.DeadlineExceeded) || errors.Is(err, grid.ErrIndeterminate) {
				t.Errorf("%s ends with %v", what, err)
			}
			cancel()
		}
	}, withSinks(map[string]grid.SinkKind{"journal": kind(db)}))
}

// A paused sink gets nothing until it is resumed, under any leader. Altered settings reopen it. A
// removed sink is not fed and frees its slot.
func TestAlterSink(t *testing.T) {
	db := newJournal()
	var opened atomic.Pointer[string]
	k := kind(db)
	k.Open = func(_ context.Context, s grid.SinkSettings) (datapump.Sink, error) {
		opened.Store(&s.Config)
		return db, nil
	}
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		ctx := t.Context()
		g := c.Dial()
		d := grid.SinkDefinition{Name: "db", Kind: "journal", Required: true, Config: "one"}
		must(t, g.AddSink(ctx, d))
		must(t, g.AddSink(ctx, d)) // again
		if err := g.AddSink(ctx, grid.SinkDefinition{Name: "db", Kind: "journal"}); !errors.Is(err, grid.ErrSinkConflict) {
			t.Fatalf("another sink of that name is answered with %v", err)
		}
		lines := openLines(t, g, "lines")
		def, err := g.Describe(ctx, "lines")
		must(t, err)
		must(t, g.FlushSink(ctx, "db"))
		must(t, g.AlterSink(ctx, "db", grid.SinkAlteration{Paused: new(true)}))
		time.Sleep(time.Second)
		if _, err := lines.Write(ctx, line{ID: "a"}); err != nil {
			t.Fatal(err)
		}
		c.Kill(c.Leader("a"))
		time.Sleep(3 * time.Second)
		if got := db.keys(g.Partitions(), def.ID); len(got) > 0 {
			t.Fatalf("a paused sink was given %v", got)
		}
		must(t, g.AlterSink(ctx, "db", grid.SinkAlteration{Paused: new(false), Config: new("two")}))
		c.Await("the write is there", func() bool { return len(db.keys(g.Partitions(), def.ID)) == 1 })
		if *opened.Load() != "two" {
			t.Errorf("the sink was opened with %q", *opened.Load())
		}
		must(t, g.RemoveSink(ctx, "db"))
		if err := g.RemoveSink(ctx, "db"); !errors.Is(err, grid.ErrNoSink) {
			t.Errorf("removing it twice is answered with %v", err)
		}
		time.Sleep(time.Second)
		version, err := lines.Write(ctx, line{ID: "b"})
		must(t, err)
		must(t, g.WaitDurable(ctx, space.PartitionOf([]byte("b"), g.Partitions()), version))
		if got := db.keys(g.Partitions(), def.ID); !slices.Equal(got, []string{"a"}) {
			t.Errorf("after it was removed, the sink has %v", got)
		}
	}, withSinks(map[string]grid.SinkKind{"journal": k}), groupstest.PerMember)
}

// inspectSinks returns what a member says of its sinks.
func inspectSinks(t *testing.T, g *grid.Grid) []grid.SinkStatus {
	t.Helper()
	b, err := g.Inspect(t.Context(), g.Node().Name(), "sinks")
	must(t, err)
	var all []grid.SinkStatus
	must(t, json.Unmarshal(b, &all))
	return all
}

// A function gets every change at least once and in order: what it has already,
// after a failure or a leader's death, it gets again from there, never a gap.
func TestSinkFunc(t *testing.T) {
	var mu sync.Mutex
	last, calls := map[space.PartitionID]space.Seq{}, 0
	got := map[string]int{}
	take := func(_ context.Context, b *datapump.Batch) error {
		mu.Lock()
		defer mu.Unlock()
		for i := range b.Sections {
			s := &b.Sections[i]
			for k := range s.Changes {
				c := &s.Changes[k]
				if c.Seq > last[s.Partition]+1 {
					t.Errorf("partition %d: change %d comes after %d", s.Partition, c.Seq, last[s.Partition])
				}
				last[s.Partition] = max(last[s.Partition], c.Seq)
				if c.Op == space.Written {
					got[string(c.Key)]++
				}
			}
		}
		if calls++; calls%7 == 0 {
			return errors.New("the broker has lost the connection")
		}
		return nil
	}
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		ctx := t.Context()
		g := c.Dial()
		must(t, g.AddSink(ctx, grid.SinkDefinition{Name: "broker", Kind: "func", Required: true}))
		lines := openLines(t, g, "lines")
		for i := range 100 {
			if _, err := lines.Write(ctx, line{ID: fmt.Sprint(i)}); err != nil {
				t.Fatal(err)
			}
			if i == 50 {
				c.Kill(c.Leader("50"))
			}
			time.Sleep(20 * time.Millisecond)
		}
		for i := range 3 {
			if c.Leader("50") == i {
				must(t, c.Member(i).FlushSink(ctx, "broker"))
			}
		}
		mu.Lock()
		defer mu.Unlock()
		for i := range 100 {
			if got[fmt.Sprint(i)] == 0 {
				t.Errorf("line %d did not come", i)
			}
		}
	}, withSinks(map[string]grid.SinkKind{"func": grid.SinkFunc(take)}))
}

// A function that is added to a grid whose first changes are no longer kept gets those
// that are, and everything from then on.
func TestSinkFuncOfAnOldGrid(t *testing.T) {
	var got atomic.Int64
	take := func(_ context.Context, b *datapump.Batch) error {
		got.Add(int64(b.Changes()))
		return nil
	}
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		ctx := t.Context()
		g := c.Dial()
		lines := openLines(t, g, "lines")
		write := func(n int) {
			for range n {
				if _, err := lines.Write(ctx, line{ID: "one", Text: string(make([]byte, 4<<10))}); err != nil {
					t.Fatal(err)
				}
				time.Sleep(50 * time.Millisecond)
			}
		}
		write(100)
		must(t, g.AddSink(ctx, grid.SinkDefinition{Name: "broker", Kind: "func", Required: true}))
		must(t, g.FlushSink(ctx, "broker"))
		kept := got.Load()
		if kept == 0 || kept >= 100 {
			t.Errorf("%d of 100 changes came: the test shows nothing", kept)
		}
		write(10)
		must(t, g.FlushSink(ctx, "broker"))
		if more := got.Load() - kept; more != 10 {
			t.Errorf("%d of 10 later changes came", more)
		}
	}, withSinks(map[string]grid.SinkKind{"func": grid.SinkFunc(take)}), gridtest.WithConfig(func(c *grid.Config) {
		c.Tune = func(n *cluster.NodeConfig) { n.RetentionBytes, n.BacklogBytes = 64<<10, 128<<10 }
	}))
}

// Nothing is durable in a required sink that was added a moment ago and is down.
func TestDurableInANewSink(t *testing.T) {
	db := newJournal()
	db.down.Store(true)
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		g := c.Dial()
		lines := openLines(t, g, "lines")
		for i := range 5 {
			must(t, g.AddSink(t.Context(), grid.SinkDefinition{Name: fmt.Sprintf("db-%d", i), Kind: "journal", Required: true}))
			version, err := lines.Write(t.Context(), line{ID: "a"})
			must(t, err)
			ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
			if err := g.WaitDurable(ctx, space.PartitionOf([]byte("a"), g.Partitions()), version); err == nil {
				t.Errorf("a change is durable in db-%d, which is down", i)
			}
			cancel()
			must(t, g.RemoveSink(t.Context(), fmt.Sprintf("db-%d", i)))
		}
	}, withSinks(map[string]grid.SinkKind{"journal": kind(db)}))
}
