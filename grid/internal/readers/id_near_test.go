package readers

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
)

// Groups that draw alike get their own ids. A single busy group gets the others too, and so does any group when the sequence
// has ended. No id is skipped or given twice.
func TestBlocksAreSortedByGroup(t *testing.T) {
	const groups, count, last = 3, 64, 30 * 64
	for name, c := range map[string]struct{ drawing, leastOwn int }{"all groups": {groups, last}, "one group": {1, last / groups}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var blocks idBlocks
				defer blocks.close()
				next := int64(0)
				draw := func(_ context.Context, n int) (ids []int64, err error) {
					for ; n > 0 && next < last; n, next = n-1, next+1 {
						ids = append(ids, next)
					}
					if ids == nil {
						err = errors.New("the sequence has ended")
					}
					return ids, err
				}
				var all []int64
				own := 0
				for i := range last / count {
					fits := func(id int64) bool { return id%groups == int64(i%c.drawing) }
					ids, err := blocks.take(t.Context(), idSource{}, &idWish{count: count, fits: fits, odds: groups}, draw)
					if err != nil {
						t.Fatal(err)
					}
					all = append(all, ids...)
					own += count - len(slices.DeleteFunc(ids, fits))
				}
				slices.Sort(all)
				if distinct := len(slices.Compact(all)); distinct != last || own < c.leastOwn {
					t.Errorf("%d of %d ids were given, %d to their own group", distinct, last, own)
				}
			})
		})
	}
}
