package postgres_test

import (
	"testing"

	"github.com/spacegrid/spacegrid/grid"
)

// An insert does not overwrite a row that the grid has no entry for. A plain write does.
func TestInsertOverARowWithoutAnEntry(t *testing.T) {
	t.Parallel()
	type item struct {
		ID int64 `grid:"id,key"`
		N  int64 `grid:"n"`
	}
	s := newShop(t, "CREATE TABLE t (id int PRIMARY KEY, n int)")
	s.read("{table: t, owner: grid}")
	s.sql("INSERT INTO t VALUES (1, 0), (2, 0)")
	items := spaceOf[item](s, "t")
	_, err := items.Write(s.bounded(), item{1, 1}, grid.IfAbsent())
	s.must(err)
	_, err = items.Write(s.bounded(), item{2, 1})
	s.must(err)
	s.wantRejected(1, "inserted as new")
	s.wantRows("TABLE t", "(1,0) (2,1)")
}
