package postgres_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/datapump/sinktest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/writer/postgres"
)

// numbers maps space-1 of a sinktest.Source to a table with a number for each key.
func numbers() postgres.Mapping {
	return postgres.Mapping{Space: "space-1", Table: "numbers", Columns: []postgres.Column{
		{Name: "id", Type: "text", From: "$key"}, {Name: "n", Type: "integer"},
	}}
}

// replace has a writer replace a partition by the entries of space 1 of its source.
func replace(t *testing.T, w *postgres.Writer, src *sinktest.Source) error {
	t.Helper()
	r, err := w.BeginResync(t.Context(), datapump.Target{Fence: src.Fence(), Seq: src.Last()})
	if err != nil {
		t.Fatal(err)
	}
	cut, err := src.Cut(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	def := cut.Image.Definitions()[0]
	var entries []space.Entry
	cut.Image.Scan(def.ID, func(e space.Entry) bool {
		entries = append(entries, e)
		return true
	})
	if err := r.Write(t.Context(), &def, entries); err != nil {
		t.Fatal(err)
	}
	err = r.Finish(t.Context(), nil)
	if err != nil {
		r.Abort()
	}
	return err
}

// counted returns a source with so many entries, each with the number n.
func counted(t *testing.T, entries, n int) *sinktest.Source {
	t.Helper()
	src := sinktest.NewSource(5, space.History{5})
	src.Define(1)
	value, err := msgp.FromJSON(nil, fmt.Appendf(nil, `{"n":%d}`, n))
	if err != nil {
		t.Fatal(err)
	}
	for i := range entries {
		src.Apply(space.Command{Ops: []space.Op{{
			Code: space.OpWrite, Space: 1, Key: fmt.Appendf(nil, "key-%05d", i), Kind: space.KindFields, Value: value,
		}}})
	}
	return src
}

// A resync takes a time that grows with the partition, not with its square: what is
// to go is found without looking through the partition for every row.
func TestResyncOfManyRows(t *testing.T) {
	dsn := shared.Server(t).NewDatabase(t)
	w := open(t, postgres.Config{DSN: postgres.DSN(dsn), Mappings: []postgres.Mapping{numbers()}, StatementTimeout: 5 * time.Second})
	src := counted(t, 12000, 1)
	for range 2 {
		if err := replace(t, w, src); err != nil {
			t.Fatal(err)
		}
	}
}

// A table that refuses everything is not replaced by dead letters.
func TestResyncRefusedWhole(t *testing.T) {
	dsn := shared.Server(t).NewDatabase(t)
	d := look(t, dsn)
	d.exec(`CREATE TABLE numbers (id text PRIMARY KEY, n integer, grid_partition smallint NOT NULL, grid_version bigint NOT NULL)`)
	w := open(t, postgres.Config{DSN: postgres.DSN(dsn), Mappings: []postgres.Mapping{numbers()}})
	src := counted(t, datapump.DefaultMaxHeld+1, -1)
	if err := replace(t, w, src); err != nil {
		t.Fatal(err)
	}
	d.exec("ALTER TABLE numbers ADD CHECK (n > 0) NOT VALID")
	var alone *datapump.PartitionError
	if err := replace(t, w, src); !errors.Is(err, datapump.ErrTooManyHeld) || !errors.As(err, &alone) {
		t.Errorf("a resync that is refused whole ends with %v", err)
	}
	rows, letters := one[int](d, "SELECT count(*) FROM numbers"), one[int](d, "SELECT count(*) FROM spacegrid.dead_letter")
	if rows != datapump.DefaultMaxHeld+1 || letters != 0 {
		t.Errorf("there are %d rows and %d letters", rows, letters)
	}
}

// What a database says may be longer than what is kept of it, and in any language.
func TestLongReason(t *testing.T) {
	dsn := shared.Server(t).NewDatabase(t)
	d := look(t, dsn)
	d.exec(`CREATE TABLE numbers (id text PRIMARY KEY, n integer, grid_partition smallint NOT NULL, grid_version bigint NOT NULL);
		CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS $$
			BEGIN RAISE EXCEPTION '%', repeat('ü', 1000); END $$;
		CREATE TRIGGER refuse BEFORE INSERT ON numbers FOR EACH ROW EXECUTE FUNCTION refuse()`)
	w := open(t, postgres.Config{DSN: postgres.DSN(dsn), Mappings: []postgres.Mapping{numbers()}})
	src := counted(t, 1, 1)
	if err := replace(t, w, src); !errors.Is(err, datapump.ErrSettled) { // which says that there are letters
		t.Errorf("the resync ends with %v", err)
	}
	var refused *datapump.RefusedError
	if err := w.Replay(t.Context(), datapump.LetterID{Partition: 5, Seq: src.Last()}); !errors.As(err, &refused) || strings.Contains(err.Error(), "invalid byte") {
		t.Errorf("the replay ends with %v", err)
	}
}

// A row that has to go and that the database keeps is trouble of its partition alone.
func TestResyncRowKept(t *testing.T) {
	dsn := shared.Server(t).NewDatabase(t)
	w := open(t, postgres.Config{DSN: postgres.DSN(dsn), Mappings: []postgres.Mapping{numbers()}})
	src := counted(t, 2, 1)
	if err := replace(t, w, src); err != nil {
		t.Fatal(err)
	}
	look(t, dsn).exec("CREATE TABLE wants (id text REFERENCES numbers); INSERT INTO wants VALUES ('key-00000')")
	take(src, "key-00000")
	var alone *datapump.PartitionError
	if err := replace(t, w, src); !errors.As(err, &alone) || alone.Partition != 5 {
		t.Errorf("the resync ends with %v", err)
	}
}
