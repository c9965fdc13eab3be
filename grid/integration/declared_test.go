package integration_test

import (
	"errors"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/predicate"
)

// Every kind of write is validated against the definition, even one that another client has
// altered.
func TestWritesFitTheDefinition(t *testing.T) {
	type visit struct {
		ID    int    `grid:"id,key"`
		City  string `grid:"city"`
		Start string `grid:"start,omitempty"`
	}
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		ctx, g := t.Context(), c.Dial()
		is := func(want, err error) {
			t.Helper()
			if !errors.Is(err, want) {
				t.Fatalf("%v, want %v", err, want)
			}
		}
		def, err := g.CreateSpace(ctx, space.Definition{Name: "visits", Key: "id", Routing: "city"})
		is(nil, err)
		visits, err := grid.OpenSpace[visit](ctx, g, "visits")
		is(nil, err)
		_, err = visits.Write(ctx, visit{ID: 1, City: "Bern"})
		is(nil, err)
		_, err = c.Member(0).AlterSpace(ctx, "visits", grid.Alteration{AddFields: []space.Field{{Path: "start", Type: predicate.Time}}})
		is(nil, err)
		time.Sleep(3 * time.Second)

		unreadable := visit{ID: 2, City: "Bern", Start: "2026-12-24T09:00:00Z"}
		_, err = visits.Write(ctx, unreadable)
		is(grid.ErrInvalid, err)
		first, wrong := []byte("{Bern}1"), grid.Set("start", false)
		_, err = visits.Change(ctx, first, wrong)
		is(grid.ErrInvalid, err)
		astray, bare := stored(t, map[string]any{"id": 9, "city": "Bern"}), stored(t, map[string]any{"city": "Bern"})
		is(nil, g.Transact(ctx, func(tx *grid.Tx) error {
			is(grid.ErrInvalid, visits.In(tx).Write(unreadable))
			is(grid.ErrInvalid, tx.Write("visits", grid.Entry{Key: first, Kind: grid.Fields, Value: astray}))
			_, err := tx.Change("visits", first, wrong)
			is(grid.ErrInvalid, err)
			return tx.Write("visits", grid.Entry{Key: []byte("{Bern}3"), Kind: grid.Fields, Value: bare})
		}))
		if v, err := visits.Read(ctx, grid.RoutedKey{Routing: "Bern", Key: 3}); err != nil || v.ID != 3 {
			t.Errorf("written without its key field: %+v, %v", v, err)
		}

		b := g.NewAtomicBatch()
		b.Do(space.Op{Code: space.OpTake, Space: def.ID, Key: first})
		b.Do(space.Op{Code: space.OpWrite, Space: def.ID, Key: []byte("{Bern}2"), Kind: grid.Fields, Value: astray})
		is(nil, g.Run(ctx, b))
		for at, want := range []error{space.ErrAborted, grid.ErrInvalid} {
			_, err = b.Result(at)
			is(want, err)
		}
		held, err := visits.Claim(ctx, first, grid.ClaimOptions{})
		is(nil, err)
		is(grid.ErrInvalid, held.Nack(ctx, grid.NackOptions{}, wrong))
	})
}
