package scaffold

import (
	"slices"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/internal/connect/pgtable"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/proof/postgrestest"
)

// Every table whose key has the column gets the tag. The others are named with the reason, and so are the constraints that leave a
// partition. A foreign key counts the routing column first.
func TestRoutedTables(t *testing.T) {
	server := postgrestest.Start(t, "fsync = off")
	defer server.Close()
	conn, err := server.Connect(t.Context(), "postgres")
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close(t.Context())
	if _, err := conn.Exec(t.Context(), `
CREATE TABLE a_stores (id int PRIMARY KEY);
CREATE TABLE b_items (id int PRIMARY KEY);
CREATE TABLE c_orders (id bigserial, store int REFERENCES a_stores, code text UNIQUE, number int, PRIMARY KEY (id, store), UNIQUE (store, number));
CREATE TABLE d_lines (store int, o bigint, item int REFERENCES b_items, PRIMARY KEY (store, o, item), FOREIGN KEY (o, store) REFERENCES c_orders);
CREATE TABLE e_notes (id int PRIMARY KEY, store int);
CREATE TABLE f_days (store date PRIMARY KEY)`); err != nil {
		t.Fatal(err)
	}
	described, err := pgtable.ReadSchema(t.Context(), server.DSN("postgres"), nil)
	if err != nil {
		t.Fatal(err)
	}
	app, err := RoutedTables(described, source.OwnerGrid, "store")
	if err != nil {
		t.Fatal(err)
	}
	if want := []string{
		"a_stores needs no routing", "b_items is not routed: it has no column store", "c_orders_code_key of table c_orders lacks column store",
		"d_lines_item_fkey of table d_lines may lead to another partition", "e_notes is not routed: column store is not in its key (id)",
		"f_days is not routed: column store has the type date",
	}; !slices.EqualFunc(app.Advice, want, strings.Contains) {
		t.Errorf("the advice is %q", app.Advice)
	}
	files, err := app.Files("shop")
	if err != nil {
		t.Fatal(err)
	}
	text := string(files["tables.go"])
	for _, tag := range []string{`"store,key,routing,unique=`, `"store,key,routing,references=c_orders:1"`, `"o,key,references=c_orders:2"`} {
		if !strings.Contains(text, tag) || strings.Count(text, ",routing") != 2 {
			t.Fatalf("want %s, and two routed tables:\n%s", tag, text)
		}
	}
	if _, err := RoutedTables(described, source.OwnerGrid, "number"); err == nil || !strings.Contains(err.Error(), "c_orders: column number is not in its key") {
		t.Errorf("a column that routes no table: %v", err)
	}

	// The table of the values gets no tag, also if its key has the column's name. Rows that would be left out are counted.
	if _, err := conn.Exec(t.Context(), `
CREATE TABLE shops (shop text PRIMARY KEY);
CREATE TABLE themes (shop text PRIMARY KEY REFERENCES shops);
CREATE TABLE stock (shop text REFERENCES shops, n int, PRIMARY KEY (shop, n));
INSERT INTO shops VALUES (''), ('x}y'), ('{z');
INSERT INTO stock SELECT shop, generate_series(1, 3) FROM shops`); err != nil {
		t.Fatal(err)
	}
	if described, err = pgtable.ReadSchema(t.Context(), server.DSN("postgres"), []string{"shops", "themes", "stock"}); err != nil {
		t.Fatal(err)
	}
	if app, err = RoutedTables(described, source.OwnerGrid, "shop"); err != nil {
		t.Fatal(err)
	}
	app.AdviseOnValues(t.Context(), server.DSN("postgres"))
	if want := []string{"shops needs no routing", `stock has rows whose shop is empty or contains }: 6, with values such as ["" "x}y"]`}; !slices.EqualFunc(app.Advice, want, strings.Contains) {
		t.Errorf("the advice is %q", app.Advice)
	}
}
