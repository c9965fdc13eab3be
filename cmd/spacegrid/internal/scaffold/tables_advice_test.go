package scaffold

import (
	"slices"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/internal/connect/pgtable"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/proof/postgrestest"
)

// Columns that look like secrets are omitted where the grid can do without them, and large tables get advice. Both are said.
func TestAdviceOnSecretsAndSize(t *testing.T) {
	server := postgrestest.Start(t, "fsync = off")
	defer server.Close()
	conn, err := server.Connect(t.Context(), "postgres")
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close(t.Context())
	if _, err := conn.Exec(t.Context(), `
CREATE TABLE orders (id int PRIMARY KEY) PARTITION BY RANGE (id);
CREATE TABLE old_orders PARTITION OF orders DEFAULT;
CREATE TABLE users (id int PRIMARY KEY, password text NOT NULL, "resetToken" text UNIQUE, token_type text, is_secret boolean, secretary text);
UPDATE pg_class SET reltuples = 2e6 WHERE relname = 'old_orders'`); err != nil {
		t.Fatal(err)
	}
	described, err := pgtable.ReadSchema(t.Context(), server.DSN("postgres"), nil)
	if err != nil {
		t.Fatal(err)
	}
	for owner, want := range map[source.Owner]struct {
		advice []string
		omit   string
	}{
		source.OwnerDatabase: {[]string{"2000000 rows, which would all be loaded. To save memory, set Where", "so Omit keeps", "so Omit keeps"}, `{"password", "resetToken"}`},
		source.OwnerShared:   {[]string{"set NewRowsOnly", "password of table users looks like a secret, and is loaded", "so Omit keeps"}, `{"resetToken"}`},
	} {
		app := ForTables(described, owner)
		files, err := app.Files("shop")
		if err != nil {
			t.Fatal(err)
		}
		text := string(files["tables.go"])
		if !slices.EqualFunc(app.Advice, want.advice, strings.Contains) {
			t.Errorf("%s: the advice is %q", owner, app.Advice)
		}
		if !strings.Contains(text, "Omit: []string"+want.omit) || strings.Contains(text, `grid:"resetToken`) || !strings.Contains(text, `grid:"token_type`) {
			t.Errorf("%s: the tables are:\n%s", owner, text)
		}
	}
}
