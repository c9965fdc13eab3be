package postgres_test

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/server/apply"
	"github.com/spacegrid/spacegrid/internal/server/sinkkinds"
)

// The spaces of a reader in an apply file answer "loading" while its database is away, whether they are created before or
// after that. One that has entries stays in use.
func TestDeclaredReader(t *testing.T) {
	s := newShop(t, `CREATE TABLE early (id int PRIMARY KEY, text text); CREATE TABLE late (LIKE early INCLUDING ALL);
		CREATE TABLE used (LIKE early INCLUDING ALL); INSERT INTO early VALUES (1, 'row'); INSERT INTO late VALUES (1, 'row')`)
	t.Setenv("SHOP_DSN", "host="+t.TempDir()) // no server has its socket there
	w := &apply.Watcher{Path: filepath.Join(t.TempDir(), "grid.yaml"), Grid: s.g, Log: slog.New(slog.DiscardHandler)}
	s.must(os.WriteFile(w.Path, []byte("readers:\n  shop:\n    config: {dsn: 'env:SHOP_DSN', tables: [{table: early}, {table: late, owner: grid}, {table: used}]}\n"), 0o600))
	early, used := spaceOf[note](s, "early"), spaceOf[note](s, "used")
	_, err := used.Write(s.bounded(), note{ID: 7})
	if s.must(err); !w.Declare(s.bounded()) {
		t.Fatal("the reader is not declared")
	}
	declared := []*grid.Space[note]{early, spaceOf[note](s, "late")}
	w.Apply(s.bounded())
	s.mentions(w.Failure(), "create reader shop failed")
	s.mentions(s.reader().Trouble, "an apply file declares it")
	for _, notes := range declared {
		_, read := notes.Read(s.bounded(), 1)
		_, written := notes.Write(s.bounded(), note{ID: 2})
		_, drawn := notes.NextID(s.bounded())
		if !errors.Is(read, grid.ErrLoading) || !errors.Is(written, grid.ErrLoading) || !errors.Is(drawn, grid.ErrLoading) {
			t.Errorf("a read: %v; a write: %v; an id: %v", read, written, drawn)
		}
	}
	_, err = used.Delete(s.bounded(), 7)
	s.must(err)

	t.Setenv("SHOP_DSN", s.dsn)
	if w.Apply(s.bounded()); w.Failure() != "" {
		t.Fatal(w.Failure())
	}
	s.must(s.g.WaitReader(s.bounded(), "shop"))
	for _, notes := range declared {
		if got, err := notes.Read(s.bounded(), 1); err != nil || got.Text != "row" {
			t.Errorf("%+v, %v", got, err)
		}
	}
}

// A space that is in use answers "loading" to the first request after its reader is declared, although its partitions learn of
// that after the control state. A write waits for them even without the declaration's own wait.
func TestSpaceIsLoadingAsSoonAsItIsDeclared(t *testing.T) {
	t.Parallel()
	s := newShop(t, "CREATE TABLE unused ()")
	w := &apply.Watcher{Path: filepath.Join(t.TempDir(), "grid.yaml"), Grid: s.g, Log: slog.New(slog.DiscardHandler)}
	for i := range 40 {
		name := "notes" + strconv.Itoa(i)
		notes := spaceOf[note](s, name)
		_, err := notes.Read(s.bounded(), i) // its partition has the space from here on
		if !errors.Is(err, grid.ErrNotFound) {
			t.Fatal(err)
		}
		if i%2 == 0 {
			s.must(os.WriteFile(w.Path, fmt.Appendf(nil, "readers:\n  %s:\n    config: {dsn: '%s', tables: [{table: %[1]s}]}\n", name, s.from()), 0o600))
			w.Declare(s.bounded())
			_, err = notes.Read(s.bounded(), i)
		} else {
			_, err = engine.Router(s.g).Control(s.bounded(), &cluster.AddReader{Name: name, Kind: source.KindDeclared, Config: name})
			s.must(err)
			_, err = notes.Write(s.bounded(), note{ID: i})
		}
		if !errors.Is(err, grid.ErrLoading) {
			t.Errorf("%s: %v", name, err)
		}
		s.must(s.g.RemoveReader(s.bounded(), name, true))
	}
}

// An empty space gets the types and indexes of its table without a note, and its program goes on working.
func TestEmptySpaceGetsItsTablesDefinition(t *testing.T) {
	t.Parallel()
	s := newShop(t, "CREATE TABLE notes (id int PRIMARY KEY, text text, at timestamptz, account uuid); CREATE INDEX ON notes (text)")
	settings := "dsn: " + s.from() + "\ntables: [{table: notes, owner: grid}]"
	notes := spaceOf[note](s, "notes")
	if said, err := s.g.CheckReader(s.bounded(), "shop", sinkkinds.Postgres, settings); err != nil || len(said) > 0 {
		t.Errorf("%q, %v", said, err)
	}
	s.add(settings)
	all, err := s.g.Spaces(s.bounded())
	s.must(err)
	for i := range all {
		if def := &all[i]; def.Name == "notes" && (len(def.Fields) != 4 || len(def.Indexes) == 0) {
			t.Errorf("%+v", def)
		}
	}
	_, before := notes.Write(s.bounded(), note{1, "opened before"})
	_, after := spaceOf[note](s, "notes").Write(s.bounded(), note{2, "opened after"})
	s.must(errors.Join(before, after))
	s.wantInTable("SELECT count(*) FROM notes", "2")
}
