package postgres_test

import (
	"errors"
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
)

// The defaults of a new entry never replace other values in a row that has no entry.
func TestDefaultsSpareARowWithoutAnEntry(t *testing.T) {
	t.Parallel()
	s := newShop(t, "CREATE TABLE t (id int PRIMARY KEY, credits int NOT NULL DEFAULT 100, note text)")
	s.read("{table: t, owner: grid}")
	o := &owned{shop: s, name: "t"}
	for i, credits := range []int{100, 500, 500, 500} {
		o.lease(strconv.Itoa(i+1), fmt.Sprintf(`{"id":%d,"credits":%d}`, i+1, credits), 200*time.Millisecond)
	}
	s.wantRows("TABLE t", "(1,100,) (2,500,) (3,500,) (4,500,)")
	s.eventually("the expiry", func() bool {
		_, err := spaceOf[note](s, "t").Read(s.bounded(), 4)
		return errors.Is(err, grid.ErrNotFound)
	})
	o.write("1", `{"id":1,"note":"same"}`)
	o.write("2", `{"id":2,"credits":100,"note":"meant"}`)
	o.write("3", `{"id":3,"note":"written"}`)
	s.must(o.change("4", grid.OrCreate(), grid.Set("note", "changed")))
	s.wantRows("TABLE t", "(1,100,same) (2,100,meant) (3,500,) (4,500,)")
	letters, err := s.g.DeadLetters(s.bounded(), "shop", grid.DeadLetterID{}, 10)
	if s.must(err); len(letters) != 2 {
		t.Fatalf("%+v", letters)
	}
	s.mentions(letters[0].Reason, "got the defaults of credits")
}

// In a transaction, an addition to a field that a write has left out starts from the default, or from the stored value.
func TestAdditionAfterAWriteInATransaction(t *testing.T) {
	t.Parallel()
	s := newShop(t, "CREATE TABLE t (id int PRIMARY KEY, credits int NOT NULL DEFAULT 100, text text); INSERT INTO t VALUES (1, 500), (2, 500)")
	s.read("{table: t, owner: grid}")
	notes := spaceOf[note](s, "t")
	s.must(s.g.Transact(s.bounded(), func(tx *grid.Tx) error {
		_, err := notes.In(tx).Delete(2)
		for id := 1; id <= 3; id++ {
			err = errors.Join(err, notes.In(tx).Write(note{id, "new"}))
			_, failed := tx.Change("t", []byte(strconv.Itoa(id)), grid.Add("credits", -1))
			err = errors.Join(err, failed)
		}
		return err
	}))
	s.wantRows("TABLE t", "(1,499,new) (2,99,new) (3,99,new)")
}
