package structop

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
)

// An entry that arrives just as a consumer joins goes to the oldest consumer of its group.
func TestAJoiningConsumerDoesNotOvertake(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := Waiters{Poll: func(ctx context.Context, _ space.ID, _ []byte, version space.Seq) (space.Entry, error) {
			if version != unknownVersion {
				<-ctx.Done()
			}
			return space.Entry{}, nil
		}}
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		var served []string
		entries := make(chan struct{}, 1)
		consume := func(name string) {
			x := w.Join(1, [][]byte{[]byte("s")}, Demand{Kind: structure.Stream, Grouped: true, Group: "g"})
			go func() {
				defer x.Leave()
				_ = x.Wait(ctx, func([]byte) (bool, error) {
					select {
					case <-entries:
						served = append(served, name)
						return true, nil
					default:
						return false, nil
					}
				})
			}()
			synctest.Wait()
		}
		consume("first")
		entries <- struct{}{}
		if consume("second"); !slices.Equal(served, []string{"first"}) {
			t.Errorf("served: %v", served)
		}
	})
}
