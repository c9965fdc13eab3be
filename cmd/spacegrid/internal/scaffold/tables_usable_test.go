package scaffold

import (
	"slices"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/internal/connect/pgtable"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/proof/postgrestest"
	"github.com/spacegrid/spacegrid/internal/server/sinkkinds"
)

// An application has the tables that a reader accepts under their owner, in the spaces that a plan names.
func TestTablesAreThoseOfAPlan(t *testing.T) {
	server := postgrestest.Start(t, "wal_level = logical", "fsync = off")
	defer server.Close()
	t.Setenv("DATABASE_URL", server.DSN("postgres"))
	conn, err := server.Connect(t.Context(), "postgres")
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close(t.Context())
	_, err = conn.Exec(t.Context(), `CREATE SCHEMA old; CREATE TABLE заказы (id int PRIMARY KEY); CREATE TABLE счета (id int PRIMARY KEY);
		CREATE TABLE invoices (id int PRIMARY KEY); CREATE TABLE old.invoices (id int PRIMARY KEY);
		CREATE TABLE deferred (id int PRIMARY KEY DEFERRABLE); CREATE TABLE computed (n int, id int GENERATED ALWAYS AS (n + 1) STORED PRIMARY KEY);
		CREATE UNLOGGED TABLE cache (id int PRIMARY KEY); CREATE TABLE links (a int NOT NULL UNIQUE)`)
	if err != nil {
		t.Fatal(err)
	}
	described, err := pgtable.ReadSchema(t.Context(), server.DSN("postgres"), nil)
	if err != nil {
		t.Fatal(err)
	}
	unfollowable := []string{"cache is unlogged", "computed is generated", "deferred is deferrable", "links has no replica identity"}
	for owner, leftOut := range map[source.Owner][]string{source.OwnerGrid: unfollowable[1:3], source.OwnerDatabase: unfollowable, source.OwnerShared: unfollowable} {
		app := ForTables(described, owner)
		if !slices.EqualFunc(app.LeftOut, leftOut, strings.Contains) {
			t.Errorf("%s: left out: %q", owner, app.LeftOut)
		}
		var names []string
		for _, table := range app.tables {
			names = append(names, table.Name)
		}
		plan, err := sinkkinds.PlanReader(t.Context(), "env:DATABASE_URL", names, owner)
		if err != nil || strings.Contains(plan, "Still missing") {
			t.Fatalf("%s: %v\n%s", owner, err, plan)
		}
		planned, err := sinkkinds.Readers()[sinkkinds.Postgres].Tables(plan)
		if err != nil || !slices.EqualFunc(planned, app.tables, func(a source.Table, b *table) bool { return a.Space == b.Space }) {
			t.Errorf("%s: the plan has other spaces: %v\n%s", owner, err, plan)
		}
	}
}
