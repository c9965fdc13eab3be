//go:build proof

package pgreaders

import (
	"errors"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/grid"
)

// A table that is restored from before a column was added or renamed has not dropped it. Its values stay in the grid, and
// reach the table when the migration is repeated.
func TestRestoredTableKeepsFields(t *testing.T) {
	t.Parallel()
	s := openShop(t, "CREATE TABLE person (id int PRIMARY KEY, n int, gone int, phone int); INSERT INTO person VALUES (1, 2, 3, 4)", "person")
	s.exec("ALTER TABLE person DROP gone")
	s.cli("reader", "wait", "shop")
	if got := s.cli("read", "person", "1"); strings.Contains(got, "gone") {
		t.Errorf("a dropped column stays: %s", got)
	}
	s.exec("DROP TABLE person; CREATE TABLE person (id int PRIMARY KEY, m int); INSERT INTO person VALUES (1, 2)")
	if _, err := s.try("reader", "wait", "shop"); err == nil || !strings.Contains(err.Error(), `without the columns ["n" "phone"]`) {
		t.Errorf("reader wait: %v", err)
	}
	if _, err := s.execute(s.command("pump", "flush", shopSink, "--timeout", "2s")); err == nil || s.number("SELECT count(m) FROM person") != 1 {
		t.Errorf("the sink has gone on: %v", err)
	}
	s.exec("ALTER TABLE person RENAME m TO n; ALTER TABLE person ADD phone int")
	s.expect("SELECT id, n, phone FROM person", "(1,2,4)")
	s.cli("reader", "wait", "shop")
	s.cli("reader", "verify", "shop")
}

// A resync would undo what SQL writes to a shared table meanwhile.
func TestResyncOfASharedTableNeedsForce(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.exec("CREATE TABLE seats (id int PRIMARY KEY, n int)")
	r.startGrid(1)
	r.addReader("shared", "seats")
	r.cli("reader", "wait", "shop")
	if _, err := r.try("pump", "resync", shopSink, "--yes"); err == nil || !strings.Contains(err.Error(), "stop the SQL writers") {
		t.Errorf("pump resync: %v", err)
	}
	r.cli("pump", "resync", shopSink, "--yes", "--force")
	r.flush()
	r.cli("reader", "remove", "shop")
}

// The row of a key whose change waits in a held transaction is out of date, so it is not loaded again.
func TestParkedKeyIsNotLoadedAgain(t *testing.T) {
	t.Parallel()
	s := openShop(t, shopTables, "customers, load: on-miss, lease: 1s", "orders")
	s.commit(set("customers", 1, "n", 100), set("orders", 1, "n", 5000))
	s.flush()
	s.eventually("the entry has expired and is unavailable", func() error {
		out, err := s.try("read", "customers", "1", "--timeout", "3s")
		if strings.Contains(out, `"n":0`) {
			t.Fatalf("the row was loaded: %s", out)
		}
		if err == nil {
			return errors.New(out)
		}
		return nil
	})
	s.commit(set("orders", 1, "n", 1))
	s.expect("SELECT n FROM customers WHERE id = 1", "(100)")
	s.eventually("the row is loaded", func() error {
		if out, _ := s.try("read", "customers", "1"); !strings.Contains(out, `"n":100`) {
			return errors.New(out)
		}
		return nil
	})
}

// A delete that finds its row under another spelling of the key is a dead letter.
func TestDeleteAfterKeyHasChangedScale(t *testing.T) {
	t.Parallel()
	s := openShop(t, "CREATE TABLE price (id numeric(6,2) PRIMARY KEY); INSERT INTO price VALUES (1.5), (2.5)", "price")
	remove := func(key string) {
		s.must(s.g.Transact(t.Context(), func(tx *grid.Tx) error {
			_, err := tx.Delete("price", []byte(key))
			return err
		}))
	}
	remove("2.50")
	s.expect("TABLE price", "(1.50)")
	s.requireNoLetters()
	s.exec("ALTER TABLE price ALTER id TYPE numeric(8,3)")
	s.cli("reader", "wait", "shop")
	remove("1.50")
	s.expect("TABLE price", "(1.500)")
	if reasons := s.letters(); len(reasons) != 1 || !strings.Contains(reasons[0], "the row stays") {
		t.Errorf("the letters are %q", reasons)
	}
}
