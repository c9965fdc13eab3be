//go:build proof

package pgreaders

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/connect/pgtable/pgtabletest"
)

// The commands of the manual lead from pgbench's unaltered tables to a first read.
func TestManual(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../../../../docs/readers.md")
	if err != nil {
		t.Fatal(err)
	}
	commands := regexp.MustCompile("(?s)```sh\n(.*?)```").FindSubmatch(page)[1]
	r := newRig(t)
	r.initPgbench(1)
	r.startGrid(1)
	script := exec.CommandContext(t.Context(), "sh", "-e", "-c", string(commands))
	script.Dir = t.TempDir()
	out, err := r.execute(script)
	if r.must(err); !strings.Contains(out, "abalance") {
		t.Errorf("the commands print: %s", out)
	}
}

type product struct {
	ID    int `grid:"id,key"`
	Stock int `grid:"stock"`
}

// A thousand callers that miss one key make one query. A key that is deleted while the sink is paused
// is not loaded again from the row that is still there. A followed row changes in memory.
func TestMisses(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.exec(`CREATE EXTENSION pg_stat_statements;
		CREATE TABLE products (id int PRIMARY KEY, stock int); INSERT INTO products SELECT n, 10 FROM generate_series(1, 9) n;
		CREATE TABLE followed (LIKE products INCLUDING ALL); INSERT INTO followed TABLE products`)
	r.startGrid(3)
	r.cli("reader", "add", "shop", "--config",
		"{dsn: 'env:"+dsnEnv+"', tables: [{table: products, owner: grid, load: on-miss}, {table: followed, load: on-miss, lease: 10m}]}")
	r.awaitReader()
	open := func(name string) *grid.Space[product] {
		s, err := grid.OpenSpace[product](t.Context(), r.dial(), name)
		r.must(err)
		return s
	}

	for _, table := range []string{"products", "followed"} {
		clients := []*grid.Space[product]{open(table), open(table), open(table), open(table)}
		r.exec("SELECT pg_stat_statements_reset()")
		var callers sync.WaitGroup
		for i := range 1000 {
			callers.Go(func() {
				if p, err := clients[i%len(clients)].Read(t.Context(), 1); err != nil || p.Stock != 10 {
					t.Errorf("read %+v, %v", p, err)
				}
			})
		}
		callers.Wait()
		if n := r.number(`SELECT coalesce(sum(calls), 0) FROM pg_stat_statements s JOIN pg_database d ON d.oid = s.dbid
			WHERE datname = current_database() AND query LIKE '%FROM "public"."` + table + `"%'`); n != 1 {
			t.Errorf("1,000 callers made %d queries of %s", n, table)
		}
	}

	followed := open("followed")
	r.exec("UPDATE followed SET stock = 11")
	r.awaitReader()
	for _, id := range []int{1, 2} { // one is in memory, the other is not
		if p, err := followed.Read(t.Context(), id); err != nil || p.Stock != 11 {
			t.Errorf("after an update, read %+v, %v", p, err)
		}
	}

	products := open("products")
	r.cli("pump", "pause", "shop")
	time.Sleep(time.Second) // leaders notice a pause in their next round
	for _, id := range []int{1, 2} {
		if deleted, err := products.Delete(t.Context(), id); err != nil || !deleted {
			t.Fatalf("delete %d: %v, %v", id, deleted, err)
		}
	}
	staysDeleted := func(allowed ...error) {
		t.Helper()
		for _, id := range []int{1, 2} {
			p, err := products.Read(t.Context(), id)
			if !slices.ContainsFunc(allowed, func(want error) bool { return errors.Is(err, want) }) {
				t.Fatalf("after its deletion, read %+v, %v", p, err)
			}
		}
	}
	staysDeleted(grid.ErrNotFound)
	if *rounds > 0 {
		killAll.inject(r)
		staysDeleted(grid.ErrNotFound, grid.ErrUnavailable)
	}
	if n := r.number("SELECT count(*) FROM products"); n != 9 {
		t.Fatalf("the paused sink has left %d rows", n)
	}
	r.cli("pump", "resume", "shop")
	r.cli("change", "products", "3", "--add", "stock=5")
	r.cli("pump", "flush", "shop")
	staysDeleted(grid.ErrNotFound)
	if sum := r.number("SELECT sum(stock) FROM products"); sum != 75 {
		t.Errorf("the stock is %d after two deletions and an increment of a row that was not in memory", sum)
	}
}

// A table with every type is loaded, and each entry is written again. The table is then unchanged,
// and stays so when the reader is removed and its space is dropped.
func TestEveryTypeIsWrittenBack(t *testing.T) {
	if *rounds == 0 {
		t.Skip("only in the long form")
	}
	r := newRig(t)
	r.exec(pgtabletest.EveryType + "CREATE TABLE every_copy AS TABLE every_type")
	r.startGrid(1)
	r.addReader("grid", "every_type")
	r.awaitReader()
	export := filepath.Join(t.TempDir(), "export.jsonl")
	r.cli("export", "every_type", export)
	r.exec("UPDATE every_type SET small = 0, jb = '1', exact = 1, words = '{x}', instant = now()") // so that no write can be skipped
	// An update sets only the columns that have changed in the grid, so the rows are written by a resync, and then anew.
	r.cli("pump", "resync", "shop", "--yes")
	r.cli("pump", "flush", "shop")
	r.cli("reader", "verify", "shop")
	r.cli("take", "every_type", "1", "2", "3", "4", "5", "6", "7", "8", "9")
	r.cli("import", "every_type", export)
	r.cli("pump", "flush", "shop")
	r.cli("reader", "verify", "shop")
	r.cli("reader", "remove", "shop")
	r.cli("space", "drop", "every_type", "--yes")
	if n := r.number(pgtabletest.Differences); n != 0 {
		t.Errorf("%d rows differ", n)
	}
}
