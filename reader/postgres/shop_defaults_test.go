package postgres_test

import (
	"errors"
	"testing"

	"github.com/spacegrid/spacegrid/grid"
)

// A Go field with omitempty gets its column's default, and can still be set to zero. One without a default becomes NULL.
func TestClearingAFieldWithADefault(t *testing.T) {
	t.Parallel()
	type account struct {
		ID      int64  `grid:"id,key"`
		Credits int64  `grid:"credits,omitempty"`
		Note    string `grid:"note,omitempty"`
	}
	s := newShop(t, "CREATE TABLE t (id int PRIMARY KEY, credits int NOT NULL DEFAULT 100, note text)")
	s.read("{table: t, owner: grid}")
	accounts := spaceOf[account](s, "t")
	for id := range int64(3) {
		_, err := accounts.Write(s.bounded(), account{ID: id, Note: "new"})
		s.must(err)
	}
	s.must(accounts.Update(s.bounded(), 1, func(a *account) error {
		a.Credits, a.Note = a.Credits-100, ""
		return nil
	}))
	s.must(s.g.Transact(s.bounded(), func(tx *grid.Tx) error {
		a, err := accounts.In(tx).Read(2)
		a.Credits = 0
		_, changeErr := accounts.In(tx).Change(3, grid.OrCreate(), grid.Add("credits", -1))
		return errors.Join(err, changeErr, accounts.In(tx).Write(a))
	}))
	s.wantRows("TABLE t", "(0,100,new) (1,0,) (2,0,new) (3,99,)")
}
