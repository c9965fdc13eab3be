package postgres_test

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/datapump/sinktest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
	"github.com/spacegrid/spacegrid/internal/entry/structop"
	"github.com/spacegrid/spacegrid/writer/postgres"
)

const hasElements = "SELECT to_regclass('spacegrid.element') IS NOT NULL"

// addElements adds the rows of the table element to a content, if that table is there.
func (d *database) addElements(c sinktest.Content, sink int16, p space.PartitionID) {
	d.t.Helper()
	if !one[bool](d, hasElements) {
		return
	}
	rows, err := d.conn.Query(d.t.Context(), "SELECT space, key, id, value FROM spacegrid.element WHERE sink = $1 AND partition = $2", sink, int16(p))
	if err == nil {
		put := space.Change{Op: space.ElementPut}
		_, err = pgx.ForEachRow(rows, []any{&put.Space, &put.Key, &put.Element, &put.Value}, func() error {
			c.Fold(&put)
			return nil
		})
	}
	if err != nil {
		d.t.Fatal(err)
	}
}

// The writer keeps the contract of a sink that takes elements.
func TestContractWithStructures(t *testing.T) {
	t.Parallel()
	sinktest.RunStructures(t, func(t *testing.T) sinktest.Opened {
		dsn := shared.Server(t).NewDatabase(t)
		d := look(t, dsn)
		return sinktest.Opened{
			Sink: open(t, postgres.Config{DSN: postgres.DSN(dsn)}),
			Read: func(p space.PartitionID) (sinktest.Content, space.Position) { return d.content("test", p) },
		}
	})
}

func request(src *sinktest.Source, key string, req structure.Request) {
	op := structop.Op([]byte(key), req)
	op.Space = 1
	src.Apply(space.LevelCommand(space.LevelStructures))
	src.Apply(space.Command{Ops: []space.Op{op}})
}

// The tables of an earlier version serve as they are until the first element, also for a sink that may not create any.
// Then the tables of elements are added, without a resync. A list reads in order by id, and scores are numbers. If
// the table is dropped, its rows come again.
func TestTheFirstElementAddsItsTables(t *testing.T) {
	t.Parallel()
	dsn, src := shared.Server(t).NewDatabase(t), source(1)
	d, cfg := look(t, dsn), postgres.Config{DSN: postgres.DSN(dsn)}
	feed := func() datapump.Stats {
		p := feed(t, open(t, cfg), src)
		defer p.Close()
		flush(t, p)
		return p.Status().Stats
	}
	src.Put(1, "plain", "1")
	if feed(); one[bool](d, hasElements) {
		t.Fatal("the table is there before any element")
	}
	before := src.Last()
	request(src, "list", &structure.Push{Values: [][]byte{[]byte("b"), []byte("d")}})
	checker := open(t, postgres.Config{DSN: cfg.DSN, CheckOnly: true})
	err := checker.Apply(t.Context(), &datapump.Batch{Sections: []datapump.Section{src.Section(before, src.Last())}})
	if _, ok := errors.AsType[*postgres.SchemaError](err); !ok || strings.Count(err.Error(), "CREATE TABLE") != 2 {
		t.Errorf("a sink that may not create tables: %v", err)
	}
	request(src, "list", &structure.Push{Values: [][]byte{[]byte("a")}, Front: true})
	request(src, "list", &structure.Insert{Pivot: []byte("b"), Value: []byte("c")})
	request(src, "board", &structure.Put{Kind: structure.SortedSet, Elements: []structure.Element{{ID: []byte("ann"), Value: structure.Score(-1.5)}}})
	const items = "SELECT convert_from(value, 'UTF8') FROM spacegrid.element WHERE key = 'list' ORDER BY id"
	if stats, got := feed(), d.lines(items); stats.Resyncs > 0 || !slices.Equal(got, []string{"a", "b", "c", "d"}) {
		t.Errorf("after %d resyncs the list is %v", stats.Resyncs, got)
	}
	if score := one[float64](d, "SELECT score FROM spacegrid.element WHERE id = 'ann'"); score != -1.5 {
		t.Errorf("the score is %v", score)
	}
	d.exec("DROP TABLE spacegrid.element")
	request(src, "list", &structure.Push{Values: [][]byte{[]byte("e")}})
	if feed(); len(d.lines(items)) != 5 {
		t.Errorf("after the table was dropped, the list is %v", d.lines(items))
	}
}

// A structure in a mapped space becomes a dead letter and never a row, as a change and in a resync.
func TestAMappedTableTakesNoStructure(t *testing.T) {
	t.Parallel()
	dsn, src := shared.Server(t).NewDatabase(t), source(1)
	w := open(t, postgres.Config{DSN: postgres.DSN(dsn), Mappings: []postgres.Mapping{mapped(1, "keys")}})
	for resyncs := range uint64(2) {
		if request(src, "list", &structure.Push{Values: [][]byte{nil}}); resyncs > 0 {
			src.Trim(src.Last())
		}
		p := feed(t, w, src)
		if flush(t, p); p.Close() != nil || p.Status().Stats.Resyncs != resyncs {
			t.Errorf("%+v", p.Status())
		}
		if l := deadLetters(t, w)["list"]; l == nil || !strings.Contains(l.Reason, "is a list") || one[int](look(t, dsn), "SELECT count(*) FROM keys") != 0 {
			t.Fatalf("the letter is %+v", l)
		}
	}
}
