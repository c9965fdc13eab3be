package postgres_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/proof/groupstest"
	"github.com/spacegrid/spacegrid/internal/server/sinkkinds"
	"github.com/spacegrid/spacegrid/reader/postgres"
)

// owned is a table t in a database of its own. Its space, its reader and its sink have one name.
type owned struct {
	*shop
	name string
}

// ownedCase is a table that the grid owns, and what is done to it.
type ownedCase struct {
	name, schema string
	settings     string // of the table, beyond its name and owner
	run          func(*owned)
}

func configureOwned(c *grid.Config) {
	c.Partitions, c.Sinks, c.Readers = 4, sinkkinds.All(""), sinkkinds.Readers()
}

// Entries and rows become equal whatever the database computes and however it is migrated, on one member, and through
// a client of three members with a raft group each.
func TestOwnedTablesConverge(t *testing.T) {
	t.Parallel()
	for name, open := range map[string]func(*testing.T) *grid.Grid{
		"one group": func(t *testing.T) *grid.Grid {
			var c grid.Config
			configureOwned(&c)
			g, err := grid.Open(t.Context(), c)
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = g.Close() }) // the databases are gone by then
			return g
		},
		"three groups": func(t *testing.T) *grid.Grid { return gridtest.New(t, 3, configureOwned, groupstest.PerMember).Dial() },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := open(t)
			for _, c := range append(computedCases(), migrationCases()...) {
				t.Run(c.name, func(t *testing.T) {
					t.Parallel()
					o := newOwned(t, g, &c)
					c.run(o)
					o.must(g.RemoveReader(o.bounded(), o.name, true))
				})
			}
		})
	}
}

func newOwned(t *testing.T, g *grid.Grid, c *ownedCase) *owned {
	t.Helper()
	o := &owned{shop: shopOn(t, postgres.Shared.Server(t).NewDatabase(t)), name: c.name}
	o.g = g
	o.sql(c.schema)
	o.must(g.AddReader(o.bounded(), o.name, sinkkinds.Postgres, o.settings(c.settings)))
	o.wait()
	return o
}

func (o *owned) settings(table string) string {
	return fmt.Sprintf("dsn: file:%s\ntables: [{table: t, space: %s, owner: grid, %s}]", o.dsnFile, o.name, table)
}

// wait waits for the reader, and returns the differences that it knows.
func (o *owned) wait() string {
	o.Helper()
	o.must(o.g.WaitReader(o.bounded(), o.name))
	return strings.Join(o.status().Differences, "; ")
}

func (o *owned) status() (status grid.ReaderStatus) {
	o.Helper()
	all, err := o.g.Readers(o.bounded())
	o.must(err)
	for i := range all {
		if all[i].Name == o.name {
			status = all[i]
		}
	}
	return status
}

func (o *owned) flush() {
	o.Helper()
	o.must(o.g.FlushSink(o.bounded(), o.name))
}

// settle flushes and waits, and requires that neither the reader nor a comparison finds a difference.
func (o *owned) settle() {
	o.Helper()
	o.flush()
	if differences := o.wait(); differences != "" {
		o.Fatal(differences)
	}
	o.must(o.g.CheckDelivered(o.bounded(), o.name))
	if c := o.verify(); c.Missing+c.Extra+c.Different+c.Changing > 0 {
		o.Errorf("%+v", c)
	}
}

func (o *owned) verify() grid.ReaderComparison {
	o.Helper()
	all, err := o.g.VerifyReader(o.bounded(), o.name)
	o.must(err)
	return all[0]
}

func (o *owned) pause(paused bool) {
	o.Helper()
	o.must(o.g.AlterSink(o.bounded(), o.name, grid.SinkAlteration{Paused: &paused}))
	if paused {
		o.awaitPause()
	}
}

// awaitPause blocks until every member that feeds sinks has paused this one.
func (o *owned) awaitPause() {
	o.Helper()
	for _, m := range o.g.Members() {
		o.eventually("the pause", func() bool {
			b, err := o.g.Inspect(o.bounded(), m.ID, "sinks")
			o.must(err)
			var all []grid.SinkStatus
			o.must(json.Unmarshal(b, &all))
			return len(all) == 0 || slices.ContainsFunc(all, func(s grid.SinkStatus) bool { return s.Sink == o.name && s.State == "paused" })
		})
	}
}

func (o *owned) entry(key, value string) grid.Entry {
	o.Helper()
	encoded, err := msgp.FromJSON(nil, []byte(value))
	o.must(err)
	return grid.Entry{Key: []byte(key), Kind: grid.Fields, Value: encoded}
}

// write writes JSON as an entry.
func (o *owned) write(key, value string) {
	o.Helper()
	o.lease(key, value, 0)
}

func (o *owned) lease(key, value string, lease time.Duration) space.Seq {
	o.Helper()
	return o.do(space.Op{Code: space.OpWrite, Kind: space.KindFields, Key: []byte(key), Value: o.entry(key, value).Value, Lease: lease}).Version
}

func (o *owned) stored(key string) space.Entry {
	o.Helper()
	return o.do(space.Op{Code: space.OpRead, Key: []byte(key)}).Entries[0]
}

func (o *owned) do(op space.Op) space.Result {
	o.Helper()
	all, err := o.g.Spaces(o.bounded())
	o.must(err)
	op.Space = all[slices.IndexFunc(all, func(d space.Definition) bool { return d.Name == o.name })].ID
	b := o.g.NewBatch()
	at := b.Do(op)
	o.must(o.g.Run(o.bounded(), b))
	result, err := b.Result(at)
	o.must(err)
	return result
}

func (o *owned) change(key string, parts ...grid.ChangePart) error {
	_, err := o.g.Change(o.bounded(), o.name, key, parts...)
	return err
}

// wantEntry compares an entry with JSON.
func (o *owned) wantEntry(key, want string) {
	o.Helper()
	e := o.stored(key)
	got, err := msgp.AppendJSON(nil, e.Value)
	if o.must(err); msgp.Compare(e.Value, o.entry(key, want).Value) != 0 {
		o.Errorf("entry %s\n got %s\nwant %s", key, got, want)
	}
}

func (o *owned) wantRow(query, want string) {
	o.Helper()
	if got := o.sql(query); got != want {
		o.Errorf("%s\n got %s\nwant %s", query, got, want)
	}
}

func (o *owned) wantError(err, kind error, parts ...string) {
	o.Helper()
	if o.mentions(fmt.Sprint(err), parts...); !errors.Is(err, kind) {
		o.Errorf("%v is not %v", err, kind)
	}
}

// dropLetters discards the dead letters that are at fault, and returns their reasons.
func (o *owned) dropLetters() (reasons string) {
	o.Helper()
	letters, err := o.g.DeadLetters(o.bounded(), o.name, grid.DeadLetterID{}, 100)
	o.must(err)
	for i := range letters {
		if l := &letters[i]; !l.Parked {
			reasons += l.Reason
			o.must(o.g.DropDeadLetter(o.bounded(), o.name, l.DeadLetterID))
		}
	}
	return reasons
}
