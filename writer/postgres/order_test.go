package postgres_test

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/datapump/sinktest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/writer/postgres"
)

// A value that only one row may have moves from an entry to another, whose partition
// comes first: it waits for the other, and nothing is refused for good.
func TestAValueMovesBetweenPartitions(t *testing.T) {
	dsn := shared.Server(t).NewDatabase(t)
	db := look(t, dsn)
	db.exec("CREATE TABLE seats (id text PRIMARY KEY, owner text UNIQUE, grid_partition smallint NOT NULL, grid_version bigint NOT NULL)")
	w := open(t, postgres.Config{DSN: postgres.DSN(dsn), Mappings: []postgres.Mapping{{
		Space: "space-1", Table: "seats", Columns: []postgres.Column{
			{Name: "id", Type: "text", From: "$key"}, {Name: "owner", Type: "text"},
		},
	}}})
	first, second := sinktest.NewSource(1, space.History{1}), sinktest.NewSource(2, space.History{2})
	first.Define(1)
	second.Define(1)
	write(t, second, "old", `{"owner":"ann"}`)
	pump := feed(t, w, first, second)
	flush(t, pump)

	pump.Remove(2)
	write(t, second, "old", `{"owner":"bob"}`)
	write(t, first, "new", `{"owner":"ann"}`)
	pump.Notify(1)
	eventually(t, "the row is refused", func() bool {
		return slices.ContainsFunc(pump.Status().Partitions, func(s datapump.PartitionStatus) bool { return s.Err != nil })
	})
	if err := pump.Add(2, second); err != nil {
		t.Fatal(err)
	}
	flush(t, pump)
	if got := db.lines("SELECT id, owner FROM seats ORDER BY id"); !slices.Equal(got, []string{"newann", "oldbob"}) {
		t.Errorf("the table has %q", got)
	}
	if letters, err := w.List(t.Context(), datapump.LetterID{}, 10); err != nil || len(letters) > 0 {
		t.Errorf("%d changes were refused for good: %v", len(letters), err)
	}
}

// A sink that comes to a grid late gets images of partitions. Rows that refer to others
// find them whatever partitions those are in, and however many there are. What the table
// refuses for another reason becomes a dead letter all the same.
func TestRowsReferToOthersInAnImage(t *testing.T) {
	t.Parallel()
	dsn := shared.Server(t).NewDatabase(t)
	db := look(t, dsn)
	db.exec(`CREATE TABLE people (id text PRIMARY KEY, chief text REFERENCES people, grid_partition smallint NOT NULL, grid_version bigint NOT NULL);
		CREATE TABLE visits (id text PRIMARY KEY CHECK (id <> 'bad'), who text REFERENCES people, grid_partition smallint NOT NULL, grid_version bigint NOT NULL)`)
	w := open(t, postgres.Config{DSN: postgres.DSN(dsn), Mappings: []postgres.Mapping{
		{Space: "space-1", Table: "visits", Columns: []postgres.Column{{Name: "id", Type: "text", From: "$key"}, {Name: "who", Type: "text"}}},
		{Space: "space-2", Table: "people", Columns: []postgres.Column{{Name: "id", Type: "text", From: "$key"}, {Name: "chief", Type: "text"}}},
	}})
	const partitions, people, visits = 4, 12, 5 * datapump.DefaultMaxHeld
	sources := make([]*sinktest.Source, partitions)
	for p := range sources {
		sources[p] = sinktest.NewSource(space.PartitionID(p), space.History{byte(p + 1)})
		sources[p].Define(1)
		sources[p].Define(2)
	}
	for i := range people {
		// The chief of each is in another partition.
		chief := "null"
		if i > 0 {
			chief = fmt.Sprintf(`"p%d"`, i-1)
		}
		writeIn(t, sources[i%partitions], 2, fmt.Sprint("p", i), `{"chief":`+chief+`}`)
	}
	for i := range visits {
		writeIn(t, sources[i%partitions], 1, fmt.Sprint("v", i), fmt.Sprintf(`{"who":"p%d"}`, i/partitions%people))
	}
	writeIn(t, sources[0], 1, "bad", `{}`)
	for _, src := range sources {
		src.Trim(src.Last())
	}
	pump := feed(t, w, sources...)
	flush(t, pump)
	if got := db.lines("SELECT (SELECT count(*) FROM people), (SELECT count(*) FROM visits)"); !slices.Equal(got, []string{fmt.Sprint(people, visits)}) {
		t.Errorf("the tables have %q rows", got)
	}
	if letters, err := w.List(t.Context(), datapump.LetterID{}, 10); err != nil || len(letters) != 1 || string(letters[0].Key) != "bad" {
		t.Errorf("refused for good are %+v, %v", letters, err)
	}
}

// A change that is refused holds up its own partition, and none of those that came in one
// batch with it.
func TestARefusalIsOfItsPartitionAlone(t *testing.T) {
	dsn := shared.Server(t).NewDatabase(t)
	db := look(t, dsn)
	db.exec("CREATE TABLE seats (id text PRIMARY KEY CHECK (id NOT LIKE 'bad%'), grid_partition smallint NOT NULL, grid_version bigint NOT NULL)")
	w := open(t, postgres.Config{DSN: postgres.DSN(dsn), Mappings: []postgres.Mapping{{
		Space: "space-1", Table: "seats", Columns: []postgres.Column{{Name: "id", Type: "text", From: "$key"}},
	}}})
	batch := new(datapump.Batch)
	want := map[space.PartitionID]space.Seq{}
	for p := range space.PartitionID(5) {
		src := sinktest.NewSource(p, space.History{byte(p + 1)})
		src.Define(1)
		write(t, src, fmt.Sprint("first", p), "{}")
		if p%2 == 1 {
			want[p] = write(t, src, fmt.Sprint("bad", p), "{}")
		}
		write(t, src, fmt.Sprint("last", p), "{}")
		if _, err := w.Fence(t.Context(), src.Fence()); err != nil {
			t.Fatal(err)
		}
		batch.Sections = append(batch.Sections, src.Section(0, src.Last()))
	}
	partly, ok := errors.AsType[*datapump.PartlyRefusedError](w.Apply(t.Context(), batch))
	if !ok {
		t.Fatal("the batch is not partly refused")
	}
	got := map[space.PartitionID]space.Seq{}
	for _, r := range partly.Refused {
		got[r.Partition] = r.Seq
	}
	if !maps.Equal(got, want) {
		t.Errorf("refused are %v, want %v", got, want)
	}
	if got := db.lines("SELECT id FROM seats ORDER BY id"); !slices.Equal(got, []string{"first0", "first2", "first4", "last0", "last2", "last4"}) {
		t.Errorf("the table has %q", got)
	}
	for _, x := range batch.Sections {
		standing, err := w.Fence(t.Context(), datapump.Fence{Partition: x.Partition, History: x.History, Epoch: x.Epoch})
		if err != nil || (standing.Seq == x.Through) != (want[x.Partition] == 0) {
			t.Errorf("partition %d stands at %d of %d, %v", x.Partition, standing.Seq, x.Through, err)
		}
	}
}
