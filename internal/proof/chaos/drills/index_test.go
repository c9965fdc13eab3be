//go:build proof

package drills

import (
	"context"
	"strconv"
	"testing"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/processingunit"
)

func indexMissing(t *testing.T) trouble {
	const entries, searches = 1000, 120
	type customer struct {
		ID    int    `grid:"id,key"`
		Email string `grid:"email"`
	}
	s, u := start(t, 3), processingunit.New("mail")
	customers := processingunit.Space[customer](u, "customers")
	g, err := grid.Dial(t.Context(), s.Member(0).Addr())
	s.must(err)
	t.Cleanup(func() { g.Close() })
	find := processingunit.Service[string, int]{Unit: "mail", Name: "find"}
	find.Handle(u, func(ctx context.Context, email string) (n int, err error) {
		err = g.Transact(ctx, func(tx *grid.Tx) error {
			found, err := customers.In(tx).Query(grid.Template{"email": email})
			n = len(found)
			return err
		})
		return n, err
	})
	s.must(u.DeployWorkers(t.Context(), g))
	s.must(g.Transact(t.Context(), func(tx *grid.Tx) (err error) {
		for i := 0; i < entries && err == nil; i++ {
			err = customers.In(tx).Write(customer{ID: i, Email: strconv.Itoa(i) + "@example.org"})
		}
		return err
	}))
	for range searches {
		_, err := find.Call(t.Context(), g, "7@example.org")
		s.must(err)
	}
	return trouble{s, "unit mail", nil}
}
