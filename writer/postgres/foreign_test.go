package postgres_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/datapump/sinktest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/writer/postgres"
)

const (
	createTowns = "CREATE TABLE towns (id text PRIMARY KEY, grid_partition smallint, grid_version bigint);"
	// insertForeign adds rows as defaults of 0 and 1 leave them, and as nullable columns do.
	insertForeign = "INSERT INTO towns VALUES ('x0', 0, 0), ('x1', 0, 1), ('xn', NULL, NULL), ('xv', NULL, 9)"
)

// townSource returns partition 0 with the entries a and b in space-1.
func townSource() *sinktest.Source {
	src := sinktest.NewSource(0, space.History{1})
	src.Define(1)
	src.Put(1, "a", "bytes")
	src.Put(1, "b", "bytes")
	return src
}

func wantTowns(t *testing.T, d *database, want ...string) {
	t.Helper()
	if got := d.lines("SELECT id FROM towns ORDER BY id"); !slices.Equal(got, want) {
		t.Errorf("the table has %q, want %q", got, want)
	}
}

// Whatever makes a sink delete rows, it deletes only its own. The others may have been there
// before the sink, or have come later.
func TestForeignRowsStay(t *testing.T) {
	t.Parallel()
	for _, x := range []struct {
		name string
		then func(src *sinktest.Source, cfg *postgres.Config)
		own  []string
	}{
		{"nothing", func(*sinktest.Source, *postgres.Config) {}, []string{"a", "b"}},
		{"a trimmed changelog", func(src *sinktest.Source, _ *postgres.Config) {
			take(src, "b")
			src.Trim(src.Last())
		}, []string{"a"}},
		{"a dropped space", func(src *sinktest.Source, _ *postgres.Config) { src.Apply(space.DropCommand(1)) }, nil},
		{"an entry with the key of a row that comes and goes in one batch", func(src *sinktest.Source, _ *postgres.Config) {
			src.Put(1, "x0", "bytes")
			take(src, "x0")
		}, []string{"a", "b"}},
		{"another filter", func(_ *sinktest.Source, cfg *postgres.Config) { cfg.Content = "other" }, []string{"a", "b"}},
		{"another table", func(_ *sinktest.Source, cfg *postgres.Config) { cfg.Mappings = towns("elsewhere") }, nil},
		{"no mapping", func(_ *sinktest.Source, cfg *postgres.Config) { cfg.Mappings = nil }, nil},
		{"another name of the table", func(_ *sinktest.Source, cfg *postgres.Config) { cfg.Mappings = towns("public.towns") }, []string{"a", "b"}},
	} {
		t.Run(x.name, func(t *testing.T) {
			cfg := postgres.Config{DSN: postgres.DSN(shared.Server(t).NewDatabase(t)), Mappings: towns("towns")}
			d, src := look(t, string(cfg.DSN)), townSource()
			d.exec(createTowns + insertForeign)
			feedSpaces(t, open(t, cfg), src, 1)
			d.exec("INSERT INTO towns VALUES ('y', 0, 0)")
			x.then(src, &cfg)
			feedSpaces(t, open(t, cfg), src, 1)
			wantTowns(t, d, slices.Concat(x.own, []string{"x0", "x1", "xn", "xv", "y"})...)
		})
	}
}

// A new sink does not replay old changes over a foreign row whose key once had an entry.
func TestForeignRowOutlastsOldChanges(t *testing.T) {
	dsn := shared.Server(t).NewDatabase(t)
	d, src := look(t, dsn), townSource()
	d.exec(createTowns + "INSERT INTO towns (id) VALUES ('b')")
	src.Define(2) // splits the batch, so that the write and the removal are not folded
	take(src, "b")
	feedSpaces(t, open(t, postgres.Config{DSN: postgres.DSN(dsn), Mappings: towns("towns")}), src, 1, 2)
	wantTowns(t, d, "a", "b")
}

// Rows that look like a sink's, in a table that is new to this one, make it wait: at its
// start, after a cold start of the grid, and under a changed mapping. They also stay when the
// mapping is taken back.
func TestStampedForeignRowsStopTheSink(t *testing.T) {
	dsn := shared.Server(t).NewDatabase(t)
	d, src := look(t, dsn), townSource()
	d.exec(createTowns + "INSERT INTO towns VALUES ('x', 0, 7), ('y', 3, 7)")
	refuses := func(f datapump.Fence) {
		t.Helper()
		_, err := open(t, postgres.Config{DSN: postgres.DSN(dsn), Mappings: towns("towns")}).Fence(t.Context(), f)
		if _, ok := errors.AsType[*postgres.SchemaError](err); !ok || !strings.Contains(err.Error(), "it has 2 rows that this sink did not write") {
			t.Errorf("the fence ends with %v", err)
		}
	}
	refuses(src.Fence())
	refuses(datapump.Fence{History: space.History{2}, Origin: space.Position{History: space.History{1}, Seq: 3}})
	feedSpaces(t, open(t, postgres.Config{DSN: postgres.DSN(dsn), Mappings: towns("elsewhere")}), src, 1)
	refuses(src.Fence())
	feedSpaces(t, open(t, postgres.Config{DSN: postgres.DSN(dsn)}), src, 1)
	wantTowns(t, d, "x", "y")
}

// An empty grid is told how many rows another grid has left, and how to load them.
func TestRowsOfAnotherGridAreCounted(t *testing.T) {
	cfg := postgres.Config{DSN: postgres.DSN(shared.Server(t).NewDatabase(t)), Mappings: towns("towns")}
	src := townSource()
	src.Define(2)
	src.Put(2, "unmapped", "bytes")
	feedSpaces(t, open(t, cfg), src, 1, 2)
	_, err := open(t, cfg).Fence(t.Context(), sinktest.NewSource(0, space.History{2}).Fence())
	if _, ok := errors.AsType[*datapump.ForeignError](err); !ok || !strings.Contains(err.Error(), "3 rows") || !strings.Contains(err.Error(), "sink load test") {
		t.Errorf("the fence ends with %v", err)
	}
}

// With foreign_rows: delete, a row whose entry is in a later partition is overwritten in
// place, so that it keeps its unmapped columns. Rows without an entry go.
func TestForeignRowsDeletedWhenTold(t *testing.T) {
	const partitions = 2
	dsn := shared.Server(t).NewDatabase(t)
	d := look(t, dsn)
	d.exec(createTowns + insertForeign + "; ALTER TABLE towns ADD note text; INSERT INTO towns SELECT 'k' || n, 0, 0, 'stays' FROM generate_series(0, 9) n")
	mappings := towns("towns")
	mappings[0].ForeignRows = "delete"
	w := open(t, postgres.Config{DSN: postgres.DSN(dsn), Mappings: mappings, Partitions: partitions})
	for p := range space.PartitionID(partitions) {
		src := sinktest.NewSource(p, space.History{1})
		src.Define(1)
		for n := range 8 {
			if key := fmt.Sprint("k", n); space.PartitionOf([]byte(key), partitions) == p {
				src.Put(1, key, "bytes")
			}
		}
		feedSpaces(t, w, src, 1)
	}
	if all, kept := one[int](d, "SELECT count(*) FROM towns"), one[int](d, "SELECT count(note) FROM towns"); all != 8 || kept != 8 {
		t.Errorf("there are %d rows, %d with their note; want 8", all, kept)
	}
}
