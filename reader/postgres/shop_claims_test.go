package postgres_test

import (
	"errors"
	"fmt"
	"testing"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/server/sinkkinds"
)

// A table that a reader writes cannot be added to another one, until that reader is removed.
func TestRemovingAReaderReleasesItsTables(t *testing.T) {
	t.Parallel()
	s := newShop(t, "CREATE TABLE notes (id int PRIMARY KEY, text text)")
	settings := "dsn: " + s.from() + "\ntables: [{table: notes, space: again, owner: grid}]"
	s.read("{table: notes, owner: grid}")
	err := s.g.AddReader(s.bounded(), "second", sinkkinds.Postgres, settings)
	if s.mentions(fmt.Sprint(err), `table public.notes belongs to the sink or reader "shop"`); !errors.Is(err, grid.ErrInvalid) {
		t.Fatal(err)
	}
	s.must(s.g.RemoveReader(s.bounded(), "shop", false))
	s.must(s.g.AddReader(s.bounded(), "second", sinkkinds.Postgres, settings))
	s.must(s.g.WaitReader(s.bounded(), "second"))
	_, err = spaceOf[note](s, "again").Write(s.bounded(), note{1, "second"})
	s.must(errors.Join(err, s.g.FlushSink(s.bounded(), "second")))
	if got := s.sql("SELECT text FROM notes"); got != "second" {
		t.Errorf("the row has %q", got)
	}
}
