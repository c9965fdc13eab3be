package postgres_test

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/datapump/sinktest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/writer/postgres"
)

// towns maps space-1 of a sinktest.Source to a table.
func towns(table string) []postgres.Mapping {
	return []postgres.Mapping{{Space: "space-1", Table: table, Columns: []postgres.Column{{Name: "id", Type: "text", From: "$key"}}}}
}

// A mapped table belongs to one sink. Another is told whose it is, and gets it when the
// owner has moved on, when the table is another one, or when somebody does what the
// error says; a resync then leaves it its own rows alone.
func TestMappedTableHasOneOwner(t *testing.T) {
	t.Parallel()
	for _, x := range []struct {
		name string
		free func(t *testing.T, d *database, refused string, moveOwner func())
	}{
		{"the owner has moved on", func(_ *testing.T, _ *database, _ string, moveOwner func()) { moveOwner() }},
		{"the table was dropped", func(_ *testing.T, d *database, _ string, _ func()) { d.exec("DROP TABLE towns") }},
		{"the owner is gone for good", func(t *testing.T, d *database, refused string, _ func()) {
			t.Helper()
			_, hint, ok := strings.Cut(refused, "gone for good, run: ")
			if !ok {
				t.Fatalf("no way out is named: %s", refused)
			}
			d.exec(strings.TrimSuffix(hint, ")"))
		}},
	} {
		t.Run(x.name, func(t *testing.T) { oneOwner(t, "", x.free) })
		t.Run(x.name+", of another schema", func(t *testing.T) { oneOwner(t, "Other's", x.free) })
	}
}

// oneOwner has a sink take a table that another one has, in a schema of its own or in the
// same, and free do what lets it.
func oneOwner(t *testing.T, schema string, free func(t *testing.T, d *database, refused string, moveOwner func())) {
	dsn := shared.Server(t).NewDatabase(t)
	d := look(t, dsn)
	first, second := sinktest.NewSource(5, space.History{5}), sinktest.NewSource(5, space.History{6})
	first.Define(1)
	second.Define(1)
	first.Put(1, "a", "of the first")
	second.Put(1, "b", "of the second")
	owner := open(t, postgres.Config{Name: "first", DSN: postgres.DSN(dsn), Mappings: towns("towns")})
	feedSpaces(t, owner, first, 1)
	w := open(t, postgres.Config{Name: "second", Schema: schema, DSN: postgres.DSN(dsn), Mappings: towns("public.towns")})
	err := w.Check(t.Context())
	var refused *postgres.SchemaError
	if !errors.As(err, &refused) || refused.Table != "public.towns" || !strings.Contains(err.Error(), `belongs to the sink "first"`) {
		t.Fatalf("a table of another sink: %v", err)
	}
	free(t, d, err.Error(), func() {
		moved := open(t, postgres.Config{Name: "first", DSN: postgres.DSN(dsn), Mappings: towns("elsewhere")})
		feedSpaces(t, moved, first, 1)
	})
	if one[bool](d, "SELECT to_regclass('towns') IS NOT NULL") && one[int](d, "SELECT count(*) FROM towns") > 0 {
		if _, err := w.Fence(t.Context(), second.Fence()); !errors.As(err, &refused) {
			t.Errorf("over the rows of the first sink the fence ends with %v", err)
		}
		if err := replace(t, w, second); err != nil {
			t.Fatal(err)
		}
	}
	feedSpaces(t, w, second, 1)
	if got := d.lines("SELECT id FROM towns"); !slices.Equal(got, []string{"b"}) {
		t.Errorf("the table has %q", got)
	}
}

// Two names of one table are found out.
func TestMappedTwiceUnderTwoNames(t *testing.T) {
	both := append(towns("towns"), towns("public.towns")...)
	both[1].Space = "space-2"
	w := open(t, postgres.Config{DSN: postgres.DSN(shared.Server(t).NewDatabase(t)), Mappings: both})
	var refused *postgres.SchemaError
	if err := w.Check(t.Context()); !errors.As(err, &refused) || !strings.Contains(err.Error(), `"space-1" and "space-2" are both mapped`) {
		t.Errorf("the check says %v", err)
	}
}

// A table that somebody has put aside under another name keeps its rows.
func TestRenamedTableIsLeftAlone(t *testing.T) {
	dsn := shared.Server(t).NewDatabase(t)
	d := look(t, dsn)
	src := sinktest.NewSource(5, space.History{5})
	src.Define(1)
	src.Put(1, "a", "bytes")
	for _, then := range []string{"ALTER TABLE towns RENAME TO aside", ""} {
		w := open(t, postgres.Config{DSN: postgres.DSN(dsn), Mappings: towns("towns")})
		feedSpaces(t, w, src, 1)
		d.exec(then)
	}
	for _, table := range []string{"towns", "aside"} {
		if got := d.lines("SELECT id FROM " + table); !slices.Equal(got, []string{"a"}) {
			t.Errorf("%s has %q", table, got)
		}
	}
}
