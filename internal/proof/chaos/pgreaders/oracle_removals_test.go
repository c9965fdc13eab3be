//go:build proof

package pgreaders

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab/labtest"
)

const (
	// removalSink writes the tables whose rows are deleted by expiry and eviction. A reader's sink gets no such removal.
	removalSink = "removals"
	// leasedFor is the lease of an entry. A round looks for those of the last leasedRounds rounds.
	leasedFor    = 600 * time.Millisecond
	leasedRounds = 8
	// otherKeys is how many keys of another space a round writes, and cachedEntries how many entries may be evicted.
	otherKeys     = 24
	cachedEntries = 96
)

// removalTables list their inserts and deletes in the order in which the sink has made them.
const removalTables = `
CREATE TABLE events (at bigserial, what text, id int);
CREATE FUNCTION event() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
	INSERT INTO events (what, id) VALUES (TG_TABLE_NAME, coalesce(NEW.id, OLD.id)); RETURN NULL;
END $$;
CREATE TABLE leased (id int PRIMARY KEY, pad text); CREATE TRIGGER event AFTER DELETE ON leased FOR EACH ROW EXECUTE FUNCTION event();
CREATE TABLE cached (id int PRIMARY KEY, pad text); CREATE TRIGGER event AFTER DELETE ON cached FOR EACH ROW EXECUTE FUNCTION event();
CREATE TABLE rounds (id int PRIMARY KEY, pad text); CREATE TRIGGER event AFTER INSERT ON rounds FOR EACH ROW EXECUTE FUNCTION event();`

// removals is a load of leases, eviction and writes to a space that no sink gets. Each round writes a row of the table rounds. An
// entry that exists after that write was acknowledged must lose its row later.
type removals struct {
	*rig
	g      *grid.Grid
	spaces map[string]space.ID
	load   *labtest.Load
	// outlived has the last round that a leased entry is known to have outlived.
	outlived map[int]int
}

func (r *rig) startRemovals() *removals {
	r.Helper()
	r.exec(removalTables)
	x := &removals{rig: r, g: r.dial(), spaces: map[string]space.ID{}, load: labtest.NewLoad(r.TB), outlived: map[int]int{}}
	for _, name := range []string{"leased", "cached", "rounds", "counters"} {
		def, err := x.g.CreateSpace(r.Context(), space.Definition{Name: name, Shape: space.ShapeFields})
		r.must(err)
		x.spaces[name] = def.ID
	}
	r.cli("sink", "add", removalSink, "--kind", "postgres", "--space", "leased", "--space", "cached", "--space", "rounds",
		"--config", "{dsn: 'env:"+dsnEnv+"', schema: removals, mappings: ["+
			"{space: leased, table: leased, existing: true, delete_on: [expire]}, {space: cached, table: cached, existing: true, delete_on: [all]}, "+
			"{space: rounds, table: rounds, existing: true}]}")
	r.cli("pump", "flush", removalSink)
	for id := range cachedEntries {
		r.must(x.write("cached", id, strings.Repeat("x", 16<<10), 0))
	}
	x.load.Repeat(50*time.Millisecond, func(n int) error {
		x.round(n)
		return nil
	})
	return x
}

// run runs a batch that faults may make fail.
func (x *removals) run(b *grid.Batch) error {
	ctx, cancel := context.WithTimeout(x.Context(), time.Minute)
	defer cancel()
	return x.g.Run(ctx, b)
}

func (x *removals) op(name string, id int, pad string, lease time.Duration) space.Op {
	value, _ := grid.Marshal(map[string]any{"id": id, "pad": pad}) // these types always encode
	return space.Op{Code: space.OpWrite, Space: x.spaces[name], Key: []byte(strconv.Itoa(id)), Kind: space.KindFields, Value: value, Lease: lease}
}

func (x *removals) write(name string, id int, pad string, lease time.Duration) error {
	b := x.g.NewBatch()
	b.Do(x.op(name, id, pad, lease))
	if err := x.run(b); err != nil {
		return err
	}
	_, err := b.Result(0)
	return err
}

func (x *removals) round(n int) {
	if x.write("leased", n, "", leasedFor) != nil || x.write("rounds", n, "", 0) != nil {
		return
	}
	b, first := x.g.NewBatch(), max(1, n-leasedRounds)
	for id := first; id <= n; id++ {
		b.Get(x.spaces["leased"], []byte(strconv.Itoa(id)))
	}
	for id := range otherKeys {
		b.Do(x.op("counters", id, "", 0))
	}
	if x.run(b) != nil {
		return
	}
	for id := first; id <= n; id++ {
		if _, err := b.Entry(id - first); err == nil {
			x.outlived[id] = n
		}
	}
}

// check ends the load, has entries evicted while the sink is paused, and compares the order of the deletes. The faults must have
// ended.
func (x *removals) check() {
	x.Helper()
	x.load.Stop()
	x.cli("pump", "pause", removalSink)
	const last = 0 // the rounds of the load begin at 1
	x.must(x.write("rounds", last, "", 0))
	_, err := x.g.AlterSpace(x.Context(), "cached", grid.Alteration{MemoryLimit: new(space.LeastMemoryLimit(x.g.Partitions())), Evict: new(space.EvictRandom)})
	x.must(err)
	x.eventually("evict entries", func() error {
		cached, err := x.g.CountAll(x.Context(), x.spaces["cached"])
		if err == nil && cached > cachedEntries/2 {
			err = fmt.Errorf("%d entries are left", cached)
		}
		return err
	})
	time.Sleep(2 * leasedFor)
	x.cli("pump", "resume", removalSink)
	x.cli("pump", "flush", removalSink)
	at := map[string]int{}
	for i, event := range x.lines("SELECT what || ' ' || id FROM events ORDER BY at") {
		at[event] = i + 1
	}
	deleted := map[string]int{}
	follows := func(table string, id, round int) {
		if removal := at[fmt.Sprint(table, " ", id)]; removal > 0 {
			if deleted[table]++; removal < at[fmt.Sprint("rounds ", round)] {
				x.Errorf("row %d of %s was deleted before round %d, which its entry has outlived", id, table, round)
			}
		}
	}
	for id, round := range x.outlived {
		follows("leased", id, round)
	}
	for id := range cachedEntries {
		follows("cached", id, last)
	}
	if x.Logf("deleted rows: %v", deleted); deleted["leased"] == 0 || deleted["cached"] == 0 {
		x.Error("expiry or eviction has deleted no row")
	}
}
