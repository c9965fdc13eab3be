package postgres

import (
	"os"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/entry/declared"
)

// FitTables returns what a reader would give new spaces for tables that the grid owns. from names a file with a connection string.
func FitTables(t *testing.T, from string, names []string, level space.Level) ([]space.Definition, [][]source.Constraint) {
	t.Helper()
	const settings = ", owner: grid, constraints: true}"
	opened, err := Kind(func(from string) (string, error) {
		dsn, err := os.ReadFile(strings.TrimPrefix(from, "file:"))
		return string(dsn), err
	}).Open(source.Settings{Name: "shop", Config: "dsn: " + from + "\ntables: [{table: " + strings.Join(names, settings+", {table: ") + settings + "]"})
	if err != nil {
		t.Fatal(err)
	}
	db := opened.(*database)
	defer db.Close()
	all, _, err := db.Constraints(t.Context(), "")
	if err != nil {
		t.Fatal(err)
	}
	defs := make([]space.Definition, len(all))
	for i := range defs {
		defs[i] = db.described[i].Load().codec.Definition(db.config.Tables[i].Space)
		defs[i].Fields = declared.SQLAtLevel(defs[i].Fields, level)
	}
	return source.Fit(level, defs, all)
}
