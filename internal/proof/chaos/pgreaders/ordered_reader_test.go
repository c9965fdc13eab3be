//go:build proof

package pgreaders

import (
	"errors"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/grid"
)

// A table that is restored from before a column was added has not dropped it, so its values stay in the grid.
func TestRestoredTableKeepsFields(t *testing.T) {
	s := openShop(t, "CREATE TABLE person (id int PRIMARY KEY, n int, gone int, phone int); INSERT INTO person VALUES (1, 2, 3, 4)", "person")
	fields := func() string {
		s.cli("reader", "wait", "shop")
		return s.cli("read", "person", "1")
	}
	s.exec("ALTER TABLE person DROP gone")
	if got := fields(); strings.Contains(got, "gone") {
		t.Errorf("a dropped column stays: %s", got)
	}
	s.exec("DROP TABLE person; CREATE TABLE person (id int PRIMARY KEY, n int); INSERT INTO person VALUES (1, 2)")
	if got := fields(); !strings.Contains(got, "phone") {
		t.Errorf("the field is lost: %s", got)
	}
}

// The row of a key whose change waits in a held transaction is out of date, so it is not loaded again.
func TestParkedKeyIsNotLoadedAgain(t *testing.T) {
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
