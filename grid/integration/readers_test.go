package integration_test

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/datapump/sinktest"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/proof/accesstest"
	"github.com/spacegrid/spacegrid/internal/proof/groupstest"
	"github.com/spacegrid/spacegrid/internal/status/overview"
	"github.com/spacegrid/spacegrid/processingunit"
)

var (
	followed = settings(source.OwnerDatabase, false, 0)
	owned    = settings(source.OwnerGrid, false, 0)
)

// recorder is a sink of all spaces that keeps the changes of entries.
type recorder struct {
	*sinktest.Memory
	mu      sync.Mutex
	changes map[space.PartitionID]map[space.Seq]space.Change
}

func newRecorder() *recorder {
	return &recorder{Memory: sinktest.NewMemory(), changes: map[space.PartitionID]map[space.Seq]space.Change{}}
}

func (r *recorder) configure(c *grid.Config) {
	c.Sinks["recorder"] = grid.SinkKind{EveryChange: true, Open: func(context.Context, grid.SinkSettings) (datapump.Sink, error) { return r, nil }}
}

func (r *recorder) add(t *testing.T, g *grid.Grid) {
	t.Helper()
	must(t, g.AddSink(t.Context(), grid.SinkDefinition{Name: "all", Kind: "recorder", Required: true}))
	must(t, g.FlushSink(t.Context(), "all"))
}

func (r *recorder) Apply(ctx context.Context, b *datapump.Batch) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, s := range b.Sections {
		if r.changes[s.Partition] == nil {
			r.changes[s.Partition] = map[space.Seq]space.Change{}
		}
		for _, c := range s.Changes {
			r.changes[s.Partition][c.Seq] = space.Change{Key: slices.Clone(c.Key)}
		}
	}
	return r.Memory.Apply(ctx, b)
}

// counts flushes the sink, and returns how often each key has changed.
func (r *recorder) counts(t *testing.T, g *grid.Grid) map[string]int {
	t.Helper()
	must(t, g.FlushSink(t.Context(), "all"))
	r.mu.Lock()
	defer r.mu.Unlock()
	counts := map[string]int{}
	for _, changes := range r.changes {
		for _, c := range changes {
			if len(c.Key) > 0 {
				counts[string(c.Key)]++
			}
		}
	}
	return counts
}

func hostOf(t *testing.T, c *gridtest.Cluster, g *grid.Grid) int {
	t.Helper()
	host := status(t, g).Host
	return slices.IndexFunc([]int{0, 1, 2}, func(i int) bool { return c.Name(i) == host })
}

func alarms(t *testing.T, g *grid.Grid) (names []string) {
	t.Helper()
	b, err := g.Inspect(t.Context(), g.Members()[0].ID, "overview")
	must(t, err)
	var v overview.View
	must(t, json.Unmarshal(b, &v))
	for _, a := range v.Alarms {
		names = append(names, a.Name)
	}
	return names
}

// Every change of the database takes effect once, although hosts die before a checkpoint and the log is
// delivered again. Other sinks get the rows, and nothing of the reader's state.
func TestChangesTakeEffectOnce(t *testing.T) {
	t.Parallel()
	d, rec := newDatabase(20), newRecorder()
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		g := c.Dial()
		rec.add(t, g)
		add(t, g, followed)
		wantEqual(t, g, d)
		const rounds, changes = 2, 3
		for round := range rounds {
			for i := range changes {
				d.commit(put(row{ID: "1", N: 100 + round*changes + i}))
				wait(t, g)
			}
			host := hostOf(t, c, g)
			c.Kill(host)
			d.commit(del(strconv.Itoa(10+round)), put(row{ID: "new" + strconv.Itoa(round)}))
			wantEqual(t, g, d)
			c.Start(host)
			c.Ready()
		}
		counts := rec.counts(t, g)
		if counts["1"] != 1+rounds*changes || len(counts) != 20+rounds || d.state().loads != 1 {
			t.Errorf("%d loads, and the changes %v", d.state().loads, counts)
		}
		c.Await("the confirmation", func() bool { s := d.state(); return s.slot == s.head })
	}, gridtest.WithConfig(d.configure), gridtest.WithConfig(rec.configure), groupstest.PerMember)
}

// A command of an earlier host has no effect once another one has taken over.
func TestStaleHostIsFenced(t *testing.T) {
	t.Parallel()
	d := newDatabase(2)

	var once sync.Once
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		frozen, thaw := make(chan struct{}), make(chan struct{})
		d.afterScan = func(context.Context) { once.Do(func() { close(frozen); <-thaw }) }
		g := c.Dial()
		items := add(t, g, followed)
		<-frozen
		// This is what a new host does first, and the row is one that it has followed since.
		state, _ := g.Router().State().Space(source.StateSpace)
		def := items.Definition()
		b := g.NewBatch()
		for e, err := range g.Query(t.Context(), source.StateSpace, nil, grid.QueryOptions{}) {
			must(t, err)
			b.Do(space.Op{Code: space.OpPutRow, Space: state.ID, Key: e.Key, Kind: e.Kind, Value: e.Value, Match: e.Version})
		}
		newer := b.Do(space.Op{Code: space.OpPutRow, Space: def.ID, Target: def.Source.Number, Key: []byte("0"), Kind: space.KindFields, Value: encode(row{ID: "0", N: 7})})
		must(t, g.Run(t.Context(), b))
		_, err := b.Result(newer)
		must(t, err)
		d.with(func() { d.away = true }) // so that no further attempt gets anywhere
		close(thaw)
		c.Await("the failure", func() bool { return status(t, g).Trouble != "" })
		wantRead(t, items, "0", 7, nil)
	}, gridtest.WithConfig(d.configure))
}

// While a space loads, what is absent is "loading" on every route. An interrupted load begins again,
// and removes the rows that have gone meanwhile.
func TestInterruptedLoad(t *testing.T) {
	t.Parallel()
	d := newDatabase(0)
	for i := range 40 { // large enough for the first half to be sent
		d.commit(put(row{ID: strconv.Itoa(10 + i), N: i, Text: strings.Repeat("x", 64<<10)}))
	}
	d.afterScan = func(ctx context.Context) { <-ctx.Done() }
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		c.Deploy(reads)
		g, ctx := c.Dial(), t.Context()
		items := add(t, g, followed)
		c.Await("a row", func() bool { _, err := items.Read(ctx, "11"); return err == nil })
		for route, err := range map[string]error{
			"read":        second(items.Read(ctx, "49")),
			"local read":  second(openItems(t, c.Member(0)).ReadLocal(ctx, "49")),
			"search":      second(items.ReadMatch(ctx, nil, grid.ReadOptions{})),
			"count":       second(items.Count(ctx, nil)),
			"transaction": g.Transact(ctx, func(tx *grid.Tx) error { return second(tx.Read("items", []byte("49"))) }),
			"handler":     second(processingunit.Call[int](ctx, g, "unit", "read", "49", "49")),
		} {
			if !errors.Is(err, grid.ErrLoading) {
				t.Errorf("%s: %v", route, err)
			}
		}
		if s := status(t, g); s.State != "loading" || s.Tables[0].Rows == 0 || s.Tables[0].Estimate != 40 {
			t.Errorf("status: %+v", s)
		}
		d.commit(del("11"))
		d.with(func() { d.afterScan = nil })
		c.Kill(hostOf(t, c, g))
		wantEqual(t, g, d)
		wantRead(t, items, "11", 0, grid.ErrNotFound)
	}, gridtest.WithConfig(d.configure), groupstest.PerMember)
}

// reads returns a unit whose handlers read a key, or add one to its number.
func reads() *processingunit.Unit {
	u := processingunit.New("unit")
	handle := func(name string, write bool) {
		processingunit.Handle(u, name, func(_ context.Context, tx *grid.Txn, key string) (int, error) {
			var r row
			e, err := tx.Read("items", []byte(key))
			if err == nil {
				err = grid.Unmarshal(e.Value, &r)
			}
			if err != nil || !write {
				return r.N, err
			}
			r.N++
			e.Value = encode(r)
			return r.N, tx.Write("items", e)
		})
	}
	handle("read", false)
	handle("raise", true)
	return u
}

// A space that the database owns refuses every write with the reader's name, also on the fast paths of a
// single member, and takes writes again when the reader is removed.
func TestDatabaseOwnsTheSpace(t *testing.T) {
	t.Parallel()
	check := func(t *testing.T, g *grid.Grid, d *database) {
		t.Helper()
		ctx := t.Context()
		items := add(t, g, followed)
		wait(t, g)
		b := g.NewBatch()
		other, err := g.Describe(ctx, grid.DefaultSpace)
		must(t, err)
		allowed, refused := b.Set(other.ID, []byte("1"), []byte("x")), b.Do(space.Op{Code: space.OpTake, Space: items.Definition().ID, Key: []byte("1")})
		must(t, g.Run(ctx, b))
		must(t, second(b.Result(allowed)))
		for route, err := range map[string]error{
			"write":      second(items.Write(ctx, row{ID: "1"})),
			"delete":     second(items.Delete(ctx, "1")),
			"change":     second(items.Change(ctx, "1", grid.Add("n", 1))),
			"renew":      second(items.Renew(ctx, "1", time.Second)),
			"take match": second(items.TakeMatch(ctx, nil)),
			"claim":      second(items.Claim(ctx, "1", grid.ClaimOptions{})),
			"batch":      second(b.Result(refused)),
			"handler":    second(processingunit.Call[int](ctx, g, "unit", "raise", "1", "1")),
			"transaction": g.Transact(ctx, func(tx *grid.Tx) error {
				return errors.Join(second(tx.Delete("items", []byte("1"))), second(tx.Delete("items", []byte("2"))), second(tx.Delete("items", []byte("3"))))
			}),
		} {
			if !errors.Is(err, grid.ErrReadOnly) || !strings.Contains(err.Error(), `reader "shop"`) {
				t.Errorf("%s: %v", route, err)
			}
		}
		if g.DropSpace(ctx, "items") == nil || g.DropSpace(ctx, source.StateSpace) == nil {
			t.Error("a space of the reader was dropped")
		}
		wantEqual(t, g, d)
		must(t, g.RemoveReader(ctx, "shop", false))
		for second(items.Write(ctx, row{ID: "1"})) != nil && ctx.Err() == nil { // until the partition has heard of it
			time.Sleep(10 * time.Millisecond)
		}
		if wantRead(t, items, "2", 2, nil); d.state().slot != 0 {
			t.Error("the slot stays")
		}
	}
	for _, members := range []int{1, 3} {
		d := newDatabase(5)
		gridtest.Run(t, members, func(t *testing.T, c *gridtest.Cluster) {
			c.Deploy(reads)
			check(t, c.Member(0), d)
		}, gridtest.WithConfig(d.configure))
	}
	d := newDatabase(5)
	g := openMember(t, d, t.TempDir())
	must(t, reads().Deploy(t.Context(), g))
	check(t, g, d)
}

func openMember(t *testing.T, d *database, dir string) *grid.Grid {
	t.Helper()
	c := grid.Config{Name: "m", Dir: dir}
	d.configure(&c)
	g, err := grid.Open(t.Context(), c)
	must(t, err)
	t.Cleanup(func() { must(t, g.Close()) })
	return g
}

// A truncation, a transaction of more rows than the queue holds, and rows that cannot be entries leave
// the space as the table is. A lost slot leads to a new load. Each trouble has its alarm.
func TestFollowing(t *testing.T) {
	t.Parallel()
	d := newDatabase(5)
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		g := c.Dial()
		items := add(t, g, followed)
		wait(t, g)
		events := []source.Event{put(row{ID: "before"}), {Op: source.Truncate}}
		for i := range 4500 {
			events = append(events, put(row{ID: strconv.Itoa(i + 1), N: 1}))
		}
		d.commit(events...)
		wantEqual(t, g, d)

		d.commit(source.Event{Op: source.Put, Row: source.Row{Key: []byte("1"), Value: make([]byte, space.MaxValueBytes+1)}})
		wait(t, g)
		wantRead(t, items, "1", 0, grid.ErrNotFound)
		letter, err := g.ReadMatch(t.Context(), source.StateSpace, grid.Where("kind = 'dead' AND key = '1'"), grid.ReadOptions{})
		if err != nil || !strings.Contains(string(letter[0].Value), "at most 1048576") || status(t, g).DeadLetters != 1 {
			t.Errorf("the dead letter: %v, %+v", err, status(t, g))
		}
		awaitAlarm := func(name string) { c.Await(name, func() bool { return slices.Contains(alarms(t, g), name) }) }
		awaitAlarm("reader-refused")
		d.commit(put(row{ID: "1", N: 2}))
		if wantEqual(t, g, d); status(t, g).DeadLetters != 0 {
			t.Error("the dead letter stays")
		}

		d.with(func() { d.away = true })
		awaitAlarm("reader-waiting")
		d.with(func() { d.away, d.slot = false, 0; delete(d.rows, "7") })
		awaitAlarm("reader-reloaded")
		wantEqual(t, g, d)
		if must(t, second(g.VerifyReader(t.Context(), "shop"))); status(t, g).Reloaded != "" {
			t.Error("the notice stays after a verification")
		}

		d.with(func() { d.head++ }) // the log grows, and nothing arrives
		awaitAlarm("reader-behind")
	}, gridtest.WithConfig(d.configure))
}

// A reader that cannot work is refused before anything is created.
func TestRefusals(t *testing.T) {
	t.Parallel()
	d := newDatabase(1)
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		g, ctx := c.Dial(), t.Context()
		refused := func(kind, config string, words ...string) {
			t.Helper()
			err := g.AddReader(ctx, "shop", kind, config)
			if !errors.Is(err, grid.ErrInvalid) || slices.ContainsFunc(words, func(w string) bool { return !strings.Contains(err.Error(), w) }) {
				t.Errorf("got %v, want %q", err, words)
			}
		}
		refused("other", followed, "does not know readers of kind")
		d.with(func() { d.estimate = 1 << 50 })
		refused("test", followed, "1.0 PiB", "has room for")
		d.with(func() { d.estimate = 0 })
		if defs, err := g.Spaces(ctx); err != nil || len(defs) != 1 || d.state().slot != 0 {
			t.Errorf("something was created: %v, %v", defs, err)
		}
		items := openItems(t, g)
		must(t, second(items.Write(ctx, row{ID: "mine"})))
		refused("test", followed, "has entries")
		must(t, second(items.Delete(ctx, "mine")))
		add(t, g, followed)
		add(t, g, followed)
		refused("test", owned, "other settings")
		wantEqual(t, g, d)
		if err := g.WaitReader(ctx, "none"); !errors.Is(err, grid.ErrNotFound) {
			t.Errorf("wait for an unknown reader: %v", err)
		}
	}, gridtest.WithConfig(d.configure))
}

// In a secured grid, adding a reader takes operate and the ownership of its spaces, and its status takes
// monitor. No user can send a reader's operations.
func TestRights(t *testing.T) {
	t.Parallel()
	d, c := newDatabase(3), grid.Config{Listen: "127.0.0.1:0", Gossip: "127.0.0.1:0"}
	d.configure(&c)
	member, ca := accesstest.Open(t, c)
	ctx := t.Context()
	login := func(name, rules string) *grid.Grid {
		g, err := grid.DialWith(ctx, grid.Login{Token: accesstest.Add(t, member, name, rules), CAFile: ca}.Dial, member.Node().Addr())
		must(t, err)
		t.Cleanup(func() { must(t, g.Close()) })
		return g
	}
	owner, monitor, operator, both := login("a", "own:items"), login("b", "monitor"), login("c", "operate"), login("d", "operate own:items")
	for i, g := range []*grid.Grid{owner, monitor, operator} {
		if err := g.AddReader(ctx, "shop", "test", followed); !errors.Is(err, access.ErrDenied) {
			t.Errorf("user %d adds a reader: %v", i, err)
		}
	}
	items := add(t, both, followed)
	wait(t, monitor)
	wantRead(t, openItems(t, owner), "2", 2, nil)
	b, def := both.NewBatch(), items.Definition()
	b.Do(space.Op{Code: space.OpDeleteRow, Space: def.ID, Target: def.Source.Number, Key: []byte("1")})
	must(t, both.Run(ctx, b))
	for what, err := range map[string]error{
		"status": second(owner.Readers(ctx)), "verify": second(monitor.VerifyReader(ctx, "shop")),
		"alter": operator.AlterReader(ctx, "shop", followed+" ", false), "check": second(monitor.CheckReader(ctx, "shop", "test", followed)),
		"remove": monitor.RemoveReader(ctx, "shop", true), "operation": second(b.Result(0)),
	} {
		if !errors.Is(err, access.ErrDenied) {
			t.Errorf("%s: %v", what, err)
		}
	}
	if monitor.Router().State().Readers[0].Config != "" {
		t.Error("a monitor sees the settings")
	}
	must(t, operator.RemoveReader(ctx, "shop", false))
}

// Verify finds every kind of difference, and none where there is none.
func TestVerify(t *testing.T) {
	t.Parallel()
	d := newDatabase(600)
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		g := c.Dial()
		add(t, g, followed)
		wait(t, g)
		d.with(func() {
			d.afterScan = func(context.Context) { d.commit(put(row{ID: "99"}), del("98")); time.Sleep(time.Second) } // not differences
			d.rows["1"], d.rows["new"] = encode(row{ID: "1", N: -1}), encode(row{ID: "new"})
			delete(d.rows, "2")
		})
		all, err := g.VerifyReader(t.Context(), "shop")
		must(t, err)
		if x := all[0]; x.Compared != 600 || x.Missing != 1 || x.Extra != 1 || x.Different != 1 || x.Changing != 0 || len(x.Examples) != 3 || !slices.Equal(x.Columns, []string{"n"}) {
			t.Errorf("%+v", x)
		}
	}, gridtest.WithConfig(d.configure))
}

// A table that the grid owns gets the writes of clients and nothing else, while other sinks get the loaded
// rows too. It is loaded once, and again by a grid that has lost its data.
func TestGridOwnsTheSpace(t *testing.T) {
	t.Parallel()
	d, rec := newDatabase(10), newRecorder()
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		g, ctx := c.Dial(), t.Context()
		rec.add(t, g)
		items := openItems(t, g)
		must(t, second(items.Write(ctx, row{ID: "3"}))) // before the reader, so neither reaches the table
		must(t, second(items.Delete(ctx, "3")))
		scanning, proceed := make(chan struct{}), make(chan struct{})
		d.with(func() { d.afterScan = func(context.Context) { close(scanning); <-proceed } })
		add(t, g, owned)
		<-scanning
		if _, err := items.Write(ctx, row{ID: "1"}); !errors.Is(err, grid.ErrLoading) {
			t.Errorf("a write during the load: %v", err)
		}
		d.with(func() { d.afterScan = nil })
		close(proceed)
		wantEqual(t, g, d)
		must(t, g.AlterSink(ctx, "shop", grid.SinkAlteration{Paused: new(true)}))
		must(t, second(items.Write(ctx, row{ID: "1", N: 100})))
		must(t, second(items.Delete(ctx, "2")))
		c.Kill(hostOf(t, c, g))
		wait(t, g)
		wantRead(t, items, "1", 100, nil)
		if g.RemoveSink(ctx, "shop") == nil {
			t.Error("the reader's sink was removed")
		}
		must(t, g.AlterSink(ctx, "shop", grid.SinkAlteration{Paused: new(false)}))
		must(t, g.FlushSink(ctx, "shop"))
		wantEqual(t, g, d)
		if written := slices.Sorted(slices.Values(d.state().written)); !slices.Equal(written, []string{"1", "2"}) || len(rec.counts(t, g)) != 10 {
			t.Errorf("the table got %v, and another sink %v", written, rec.counts(t, g))
		}
	}, gridtest.WithConfig(d.configure), gridtest.WithConfig(rec.configure), groupstest.PerMember)
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		g := c.Member(0)
		items := add(t, g, owned)
		wantEqual(t, g, d)
		must(t, second(items.Write(t.Context(), row{ID: "4", N: 400})))
		must(t, g.RemoveReader(t.Context(), "shop", false))
		if got := d.state().rows["4"]; !slices.Equal(got, encode(row{ID: "4", N: 400})) || len(g.Sinks()) != 1 {
			t.Errorf("after the removal the row is %q, and the sinks are %v", got, g.Sinks())
		}
	}, gridtest.WithConfig(d.configure), groupstest.PerMember)
}

// A cold start from the store continues at its position. A restore of a copy that is older than what was
// confirmed loads the table again.
func TestColdStartAndRestore(t *testing.T) {
	t.Parallel()
	d, dir, old := newDatabase(5), t.TempDir(), t.TempDir()
	g := openMember(t, d, dir)
	add(t, g, followed)
	wait(t, g)
	must(t, g.FlushSink(t.Context(), "store"))
	must(t, g.CopyStore(t.Context(), "m", filepath.Join(old, "store")))
	d.commit(del("1"), put(row{ID: "a"}))
	for s := d.state(); s.slot != s.head; s = d.state() {
		time.Sleep(20 * time.Millisecond)
	}
	must(t, g.Close())
	must(t, os.RemoveAll(filepath.Join(dir, "raft")))

	d.commit(put(row{ID: "b"}))
	g = openMember(t, d, dir)
	if wantEqual(t, g, d); d.state().loads != 1 {
		t.Errorf("%d loads after a cold start", d.state().loads)
	}
	must(t, g.Close())
	g = openMember(t, d, old)
	if wantEqual(t, g, d); d.state().loads != 2 || status(t, g).Reloaded == "" {
		t.Errorf("%d loads after a restore: %+v", d.state().loads, status(t, g))
	}
}

// A thousand callers of one key make one query, and so do many keys. Every operation sees the row, "no such
// row" is kept for a moment, and a database that is away gives "unavailable" without harm to other spaces.
func TestOnMiss(t *testing.T) {
	t.Parallel()
	d := newDatabase(300)
	d.afterRead = func() { time.Sleep(50 * time.Millisecond) }
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		c.Deploy(reads)
		g, ctx := c.Dial(), t.Context()
		items := add(t, g, settings(source.OwnerGrid, true, 8*time.Second))
		wait(t, g)
		queries := func(what string, most int, do func()) {
			t.Helper()
			before := d.state().lookups
			if do(); d.state().lookups-before > most {
				t.Errorf("%s: %d queries", what, d.state().lookups-before)
			}
		}
		together := func(n int, do func(i int)) func() {
			return func() {
				var callers sync.WaitGroup
				for i := range n {
					callers.Go(func() { do(i) })
				}
				callers.Wait()
			}
		}
		handles := []*grid.Space[row]{items, openItems(t, c.Member(0)), openItems(t, c.Member(1)), openItems(t, c.Member(2))}
		queries("one key", 1, together(1000, func(i int) { wantRead(t, handles[i%4], "1", 1, nil) }))
		queries("many keys", 12, together(200, func(i int) { wantRead(t, items, strconv.Itoa(100+i), 100+i, nil) }))
		queries("counter", 1, together(50, func(i int) { _, _ = handles[i%4].Change(ctx, "2", grid.Add("n", 1)) }))
		wantRead(t, items, "2", 52, nil)
		queries("plain write", 0, func() { must(t, second(items.Write(ctx, row{ID: "3", N: 30}))) })
		queries("no row", 1, func() {
			wantRead(t, items, "late", 0, grid.ErrNotFound)
			wantRead(t, items, "late", 0, grid.ErrNotFound)
		})
		d.commit(put(row{ID: "late", N: 9}))
		time.Sleep(2 * time.Second)
		wantRead(t, items, "late", 9, nil)

		if _, err := items.Write(ctx, row{ID: "4"}, grid.IfAbsent()); !errors.Is(err, grid.ErrExists) {
			t.Errorf("insert over a row: %v", err)
		}
		if n, err := processingunit.Call[int](ctx, g, "unit", "raise", "5", "5"); n != 6 || err != nil {
			t.Errorf("handler: %d, %v", n, err)
		}
		must(t, g.Transact(ctx, func(tx *grid.Tx) error {
			return errors.Join(second(tx.Take("items", []byte("6"))), second(tx.Take("items", []byte("7"))), second(tx.Take("items", []byte("8"))))
		}))
		for i, h := range handles {
			if r, err := h.ReadLocal(ctx, strconv.Itoa(10+i)); r.N != 10+i || err != nil {
				t.Errorf("local read: %v, %v", r, err)
			}
		}
		if r, err := items.Aggregate(ctx, nil, grid.Count()); err != nil || !r.MemoryOnly {
			t.Errorf("an aggregate does not say that it sees only memory: %v", err)
		}

		d.with(func() { d.away = true })
		wantRead(t, items, "20", 0, grid.ErrUnavailable)
		if _, err := items.Change(ctx, "21", grid.Add("n", 1)); !errors.Is(err, grid.ErrUnavailable) {
			t.Errorf("a change while the database is away: %v", err)
		}
		if wantRead(t, items, "1", 1, nil); status(t, g).LookupTrouble == "" {
			t.Error("the status does not tell")
		}
		d.with(func() { d.away = false })
		time.Sleep(9 * time.Second)
		if n, err := items.Count(ctx, nil); n != 0 || err != nil {
			t.Errorf("%d entries after their leases: %v", n, err)
		}
		wantRead(t, items, "2", 52, nil)
		wantRead(t, items, "6", 0, grid.ErrNotFound)
		wantRead(t, items, "21", 21, nil)
	}, gridtest.WithConfig(d.configure), groupstest.PerMember)
}

// While the sink is paused, a deleted key stays deleted, and a key whose write has left memory is
// unavailable rather than old. Other keys still load.
func TestOnMissWithPausedSink(t *testing.T) {
	t.Parallel()
	d := newDatabase(50)
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		g, ctx := c.Dial(), t.Context()
		items := add(t, g, settings(source.OwnerGrid, true, 0))
		wait(t, g)
		must(t, g.AlterSink(ctx, "shop", grid.SinkAlteration{Paused: new(true)}))
		time.Sleep(time.Second)
		must(t, second(items.Take(ctx, "1")))
		must(t, second(items.Write(ctx, row{ID: "2", N: 20}, grid.WithLease(time.Second))))
		time.Sleep(3 * time.Second)
		wantRead(t, items, "1", 0, grid.ErrNotFound)
		wantRead(t, items, "2", 0, grid.ErrUnavailable)
		c.Kill(c.Leader("1"))
		time.Sleep(3 * time.Second)
		wantRead(t, items, "1", 0, grid.ErrNotFound)
		for i := 3; i < 50; i++ {
			wantRead(t, items, strconv.Itoa(i), i, nil)
		}
		must(t, g.AlterSink(ctx, "shop", grid.SinkAlteration{Paused: new(false)}))
		time.Sleep(2 * time.Second)
		wantRead(t, items, "1", 0, grid.ErrNotFound)
		wantRead(t, items, "2", 20, nil)
	}, gridtest.WithConfig(d.configure))
}

// A look-up that a followed change or a truncation has overtaken is void. Followed changes update what
// is in memory, and bring nothing else into it.
func TestOvertakenLookup(t *testing.T) {
	t.Parallel()
	d := newDatabase(5)
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		g := c.Member(0)
		items := add(t, g, settings(source.OwnerDatabase, true, 0))
		wait(t, g)
		overtake := func(e source.Event) {
			d.with(func() {
				d.afterRead = sync.OnceFunc(func() { d.commit(e); time.Sleep(100 * time.Millisecond) })
			})
		}
		overtake(put(row{ID: "1", N: 10}))
		wantRead(t, items, "1", 10, nil)
		overtake(del("2"))
		wantRead(t, items, "2", 0, grid.ErrNotFound)
		d.commit(put(row{ID: "1", N: 11}), put(row{ID: "2", N: 22}), put(row{ID: "3", N: 33}))
		wait(t, g)
		if n, err := items.Count(t.Context(), nil); n != 2 || err != nil {
			t.Errorf("%d entries in memory: %v", n, err)
		}
		wantRead(t, items, "1", 11, nil)
		wantRead(t, items, "2", 22, nil)
		overtake(source.Event{Op: source.Truncate})
		wantRead(t, items, "4", 0, grid.ErrNotFound)
		wantRead(t, items, "1", 0, grid.ErrNotFound)
	}, gridtest.WithConfig(d.configure))
}
