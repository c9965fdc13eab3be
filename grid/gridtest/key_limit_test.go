package gridtest_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
)

// A read of a key over the limit fails like a write, on members and on clients.
func TestReadOfALongKey(t *testing.T) {
	type item struct {
		ID string `grid:"id,key"`
	}
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		for _, g := range []*grid.Grid{c.Member(0), c.Dial()} {
			items, err := grid.OpenSpace[item](t.Context(), g, "items")
			if err != nil {
				t.Fatal(err)
			}
			for size, want := range map[int]error{1024: grid.ErrNotFound, 1025: grid.ErrTooLarge} {
				if _, err := items.Read(t.Context(), strings.Repeat("k", size)); !errors.Is(err, want) {
					t.Errorf("a key of %d bytes: %v, want %v", size, err, want)
				}
			}
		}
	})
}
