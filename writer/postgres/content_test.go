package postgres_test

import (
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/datapump/sinktest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/writer/postgres"
)

// feedSpaces starts a pump that gives a sink some spaces of a source, waits until it
// has them, and returns how many resyncs that took.
func feedSpaces(t *testing.T, sink datapump.Sink, src *sinktest.Source, ids ...space.ID) uint64 {
	t.Helper()
	p, err := datapump.Open(datapump.Config{
		Name: "test", Sink: sink, EveryChange: true,
		Wants: func(id space.ID) (bool, error) { return slices.Contains(ids, id), nil },
	})
	if err != nil {
		t.Fatal(err)
	}
	defer p.Close()
	if err := p.Add(src.Fence().Partition, src); err != nil {
		t.Fatal(err)
	}
	flush(t, p)
	return p.Status().Stats.Resyncs
}

// What a sink holds is what its present settings lead to, whichever it was fed under
// before, though nothing has changed in the grid; the same settings change nothing.
func TestContentFollowsSettings(t *testing.T) {
	t.Parallel()
	mapped := func(table string, more ...postgres.Column) []postgres.Mapping {
		return []postgres.Mapping{{Space: "space-1", Table: table, Columns: append([]postgres.Column{
			{Name: "id", Type: "text", From: "$key"}, {Name: "town", Type: "text", From: "name"},
		}, more...)}}
	}
	const (
		inEntry = "SELECT convert_from(key, 'UTF8') FROM spacegrid.entry ORDER BY 1"
		inTowns = "SELECT id, town FROM towns ORDER BY 1"
	)
	both := []space.ID{1, 2}
	type settings struct {
		content string
		ids     []space.ID
		tables  []postgres.Mapping
	}
	for _, x := range []struct {
		name          string
		before, after settings
		between       string // what somebody does to the database
		resyncs       uint64
		want          map[string][]string
	}{
		{name: "nothing", before: settings{"", both, mapped("towns")}, after: settings{"", both, mapped("towns")},
			want: map[string][]string{inEntry: {"b"}, inTowns: {"aParis"}}},
		{name: "nothing, written by an earlier version", before: settings{"", both, mapped("towns")}, after: settings{"", both, mapped("towns")},
			between: "DROP TABLE spacegrid.content, spacegrid.mapped", want: map[string][]string{inEntry: {"b"}, inTowns: {"aParis"}}},
		{name: "a space more", before: settings{"1", both[:1], nil}, after: settings{"1 2", both, nil}, resyncs: 1,
			want: map[string][]string{inEntry: {"a", "b"}}},
		{name: "a space less", before: settings{"1 2", both, nil}, after: settings{"2", both[1:], nil}, resyncs: 1,
			want: map[string][]string{inEntry: {"b"}}},
		{name: "into a table of its own", before: settings{"", both, nil}, after: settings{"", both, mapped("towns")}, resyncs: 1,
			want: map[string][]string{inEntry: {"b"}, inTowns: {"aParis"}}},
		{name: "into a table of its own, written by an earlier version", before: settings{"", both, nil}, after: settings{"", both, mapped("towns")},
			between: "DROP TABLE spacegrid.content, spacegrid.mapped", resyncs: 1, want: map[string][]string{inEntry: {"b"}, inTowns: {"aParis"}}},
		{name: "into the shared table", before: settings{"", both, mapped("towns")}, after: settings{"", both, nil}, resyncs: 1,
			want: map[string][]string{inEntry: {"a", "b"}, inTowns: nil, "SELECT relation FROM spacegrid.mapped": nil}},
		{name: "into another table", before: settings{"", both, mapped("former")}, after: settings{"", both, mapped("towns")}, resyncs: 1,
			want: map[string][]string{inEntry: {"b"}, inTowns: {"aParis"}, "SELECT id FROM former": nil}},
		{name: "a column more", before: settings{"", both, mapped("towns")},
			after:   settings{"", both, mapped("towns", postgres.Column{Name: "people", Type: "integer"})},
			between: "ALTER TABLE towns ADD people integer", resyncs: 1,
			want: map[string][]string{"SELECT id, people FROM towns": {"a7"}}},
		{name: "a table dropped", before: settings{"", both, mapped("towns")}, after: settings{"", both, mapped("towns")},
			between: "DROP TABLE towns", resyncs: 1, want: map[string][]string{inEntry: {"b"}, inTowns: {"aParis"}}},
		{name: "the shared table dropped", before: settings{"", both, nil}, after: settings{"", both, nil},
			between: "DROP TABLE spacegrid.entry", resyncs: 1, want: map[string][]string{inEntry: {"a", "b"}}},
	} {
		t.Run(x.name, func(t *testing.T) {
			dsn := shared.Server(t).NewDatabase(t)
			d := look(t, dsn)
			src := sinktest.NewSource(5, space.History{5})
			src.Define(1)
			src.Define(2)
			write(t, src, "a", `{"name":"Paris","people":7}`)
			src.Put(2, "b", "bytes")
			run := func(s settings) uint64 {
				w := open(t, postgres.Config{DSN: postgres.DSN(dsn), Content: s.content, Mappings: s.tables})
				defer w.Close()
				return feedSpaces(t, w, src, s.ids...)
			}
			run(x.before)
			if x.between != "" {
				d.exec(x.between)
			}
			if n := run(x.after); n != x.resyncs {
				t.Errorf("%d resyncs, want %d", n, x.resyncs)
			}
			for sql, want := range x.want {
				if got := d.lines(sql); !slices.Equal(got, want) {
					t.Errorf("%s: %q, want %q", sql, got, want)
				}
			}
			if n := run(x.after); n != 0 {
				t.Errorf("%d resyncs without a reason", n)
			}
		})
	}
}

// When a mapping is mended, what was refused under the former one is tried again by
// itself; until then nothing is replayed into tables that are about to be replaced.
func TestMendedMappingSettlesLetters(t *testing.T) {
	dsn := shared.Server(t).NewDatabase(t)
	mapped := func(typ string) *postgres.Writer {
		return open(t, postgres.Config{DSN: postgres.DSN(dsn), Mappings: []postgres.Mapping{{Space: "space-1", Table: "towns_" + typ, Columns: []postgres.Column{
			{Name: "id", Type: "text", From: "$key"}, {Name: "people", Type: typ},
		}}}})
	}
	src := sinktest.NewSource(5, space.History{5})
	src.Define(1)
	write(t, src, "a", `{"people":2100000}`)
	feedSpaces(t, mapped("smallint"), src, 1)
	w := mapped("integer")
	letters, err := w.List(t.Context(), datapump.LetterID{}, 10)
	if err != nil || len(letters) != 1 {
		t.Fatalf("the letters are %+v, %v", letters, err)
	}
	var outdated *datapump.OutdatedError
	if err := w.Replay(t.Context(), letters[0].ID()); !errors.As(err, &outdated) {
		t.Errorf("a replay before the resync is answered with %v", err)
	}
	feedSpaces(t, w, src, 1)
	if letters, err = w.List(t.Context(), datapump.LetterID{}, 10); err != nil || len(letters) != 0 {
		t.Errorf("the letters are %+v, %v", letters, err)
	}
	if got := look(t, dsn).lines("SELECT id, people FROM towns_integer"); !slices.Equal(got, []string{"a2100000"}) {
		t.Errorf("the table has %q", got)
	}
}

// A mapped table that is dropped while the sink is fed is filled again with what it
// had, of partitions too that do not change.
func TestMappedTableDroppedUnderWay(t *testing.T) {
	dsn := shared.Server(t).NewDatabase(t)
	var pump *datapump.Pump
	w := open(t, postgres.Config{DSN: postgres.DSN(dsn), Mappings: []postgres.Mapping{cities()}, OnSetBack: func() { pump.Refence() }})
	src, idle := sinktest.NewSource(5, space.History{5}), sinktest.NewSource(6, space.History{6})
	src.Define(1)
	idle.Define(1)
	write(t, src, "a", `{"name":"before"}`)
	write(t, idle, "b", `{"name":"idle"}`)
	pump = feed(t, w)
	for _, s := range []*sinktest.Source{src, idle} {
		if err := pump.Add(s.Fence().Partition, s); err != nil {
			t.Fatal(err)
		}
	}
	flush(t, pump)
	d := look(t, dsn)
	d.exec("DROP TABLE cities")
	write(t, src, "c", `{"name":"later"}`)
	pump.Notify(5)
	flush(t, pump)
	eventually(t, "what the table had", func() bool {
		return slices.Equal(d.lines("SELECT name FROM cities ORDER BY name"), []string{"before", "idle", "later"})
	})
}

// A mapped table that is replaced behind the back of two members is filled again by both:
// by the one that notices nothing too, because the table is there when it looks.
func TestMappedTableReplacedUnderTwoWriters(t *testing.T) {
	t.Parallel()
	dsn := shared.Server(t).NewDatabase(t)
	var pumps [2]*datapump.Pump
	var sources [2]*sinktest.Source
	var noticed [2]atomic.Int64
	for i := range pumps {
		w := open(t, postgres.Config{DSN: postgres.DSN(dsn), Mappings: towns("towns"), OnSetBack: func() {
			noticed[i].Add(1)
			pumps[i].Refence()
		}})
		p := space.PartitionID(5 + i)
		sources[i] = sinktest.NewSource(p, space.History{byte(p)})
		sources[i].Define(1)
		sources[i].Put(1, fmt.Sprintf("before-%d", p), "bytes")
		pumps[i] = feed(t, w)
		if err := pumps[i].Add(p, sources[i]); err != nil {
			t.Fatal(err)
		}
		flush(t, pumps[i])
	}
	d := look(t, dsn)

	// While the sink is paused nobody makes the table again in its place.
	for _, p := range pumps {
		if err := p.Pause(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	d.exec("ALTER TABLE towns RENAME TO set_aside")
	eventually(t, "that both notice", func() bool { return noticed[0].Load() > 0 && noticed[1].Load() > 0 })
	d.exec("ALTER TABLE set_aside RENAME TO towns")
	for _, p := range pumps {
		p.Resume()
	}

	d.exec("BEGIN; CREATE TABLE another (LIKE towns INCLUDING ALL); DROP TABLE towns; ALTER TABLE another RENAME TO towns; COMMIT")
	sources[0].Put(1, "later-5", "bytes")
	pumps[0].Notify(5)
	eventually(t, "what the table had", func() bool {
		return slices.Equal(d.lines("SELECT id FROM towns ORDER BY id"), []string{"before-5", "before-6", "later-5"})
	})
}

// A flush learns of a replaced table also if its first query meets a session that has been ended.
func TestVerifyingAfterEndedSessions(t *testing.T) {
	dsn := shared.Server(t).NewDatabase(t)
	w, src := open(t, postgres.Config{DSN: postgres.DSN(dsn), Mappings: towns("towns"), MaxConns: 1}), sinktest.NewSource(5, space.History{5})
	src.Define(1)
	src.Put(1, "before", "bytes")
	pump := feed(t, w)
	if err := pump.Add(5, src); err != nil {
		t.Fatal(err)
	}
	flush(t, pump)
	d := look(t, dsn)
	d.exec("BEGIN; CREATE TABLE another (LIKE towns INCLUDING ALL); DROP TABLE towns; ALTER TABLE another RENAME TO towns; COMMIT")
	d.exec("SELECT pg_terminate_backend(pid, 5000) FROM pg_stat_activity WHERE datname = current_database() AND pid <> pg_backend_pid()")
	if w.VerifyWatermarks(t.Context(), pump.Watermarks()) == nil {
		t.Error("the watermarks are confirmed for an empty table")
	}
}
