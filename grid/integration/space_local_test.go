package integration_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
)

// A local read has what its replica has: on every member and from outside what was written some
// time ago, and on one that is cut off what it had then, where an ordinary read gives no answer.
func TestReadLocal(t *testing.T) {
	type odds struct {
		ID    string `grid:"id,key"`
		Price int    `grid:"price"`
	}
	const keys, cutOff = 40, 2
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		ctx, remote := t.Context(), c.Dial()
		var handles []*grid.Space[odds]
		for _, g := range []*grid.Grid{c.Member(0), c.Member(1), c.Member(cutOff), remote} {
			s, err := grid.OpenSpace[odds](ctx, g, "odds")
			if err != nil {
				t.Fatal(err)
			}
			handles = append(handles, s)
		}
		write := func(price int) {
			for i := range keys {
				if _, err := handles[0].Write(ctx, odds{fmt.Sprint(i), price + i}); err != nil {
					t.Fatal(err)
				}
			}
		}
		has := func(s *grid.Space[odds], price int) bool {
			for i := range keys {
				if got, err := s.ReadLocal(ctx, fmt.Sprint(i)); err != nil || got != (odds{fmt.Sprint(i), price + i}) {
					return false
				}
			}
			return true
		}

		write(100)
		for i, s := range handles {
			c.Await(fmt.Sprintf("handle %d has the first prices", i), func() bool { return has(s, 100) })
			if _, err := s.ReadLocal(ctx, "none"); !errors.Is(err, grid.ErrNotFound) {
				t.Errorf("handle %d, a key without an entry: %v", i, err)
			}
		}

		c.Isolate(cutOff)
		write(200)
		if !has(handles[cutOff], 100) {
			t.Error("the member that is cut off does not answer with what it had")
		}
		soon, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		if got, err := handles[cutOff].Read(soon, "0"); err == nil {
			t.Errorf("an ordinary read there has %v", got)
		}

		c.Heal()
		c.Await("it has the new prices", func() bool { return has(handles[cutOff], 200) })
	})
}
