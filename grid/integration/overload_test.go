package integration_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
)

// slowSale changes one stock entry, so its calls run one at a time, and writes the order that the request names.
type slowSale struct{ cost time.Duration }

func (s slowSale) Serve(_ context.Context, tx *grid.Txn, request []byte) ([]byte, error) {
	if _, err := tx.Read(grid.DefaultSpace, []byte("{show}")); err != nil && !errors.Is(err, grid.ErrNotFound) {
		return nil, err
	}
	time.Sleep(s.cost)
	return nil, errors.Join(
		tx.Write(grid.DefaultSpace, grid.Entry{Key: []byte("{show}"), Value: request}),
		tx.Write(grid.DefaultSpace, grid.Entry{Key: request, Value: request}))
}

// A hot key that gets three times the calls that it can serve still answers most of its capacity in time. The other
// calls are refused without effect, from a remote client and from a member's own process alike.
func TestSurgeAtAHotKey(t *testing.T) {
	const cost, lasting, deadline = 5 * time.Millisecond, 8 * time.Second, 500 * time.Millisecond
	for _, x := range []struct {
		groups int
		remote bool
	}{{0, true}, {3, true}, {0, false}} {
		t.Run(fmt.Sprintf("%+v", x), func(t *testing.T) {
			gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
				for i := range 3 {
					if err := c.Member(i).Handle("shop", "sell", slowSale{cost}); err != nil {
						t.Fatal(err)
					}
				}
				g := c.Member(c.Leader("{show}"))
				if x.remote {
					g = c.Dial()
				}
				order := func(i int) []byte { return fmt.Append(nil, "{show}order", i) }
				results := make([]error, 3*lasting/cost)
				var calls sync.WaitGroup
				for i := range results {
					calls.Go(func() {
						ctx, cancel := context.WithTimeout(t.Context(), deadline)
						defer cancel()
						_, results[i] = g.Call(ctx, "shop", "sell", []byte("{show}"), order(i))
					})
					time.Sleep(cost / 3)
				}
				calls.Wait()
				time.Sleep(2 * time.Second)
				sold, refused := 0, 0
				for i, result := range results {
					err := g.Transact(t.Context(), func(tx *grid.Tx) error {
						_, err := tx.Read(grid.DefaultSpace, order(i))
						return err
					})
					switch {
					case result == nil && err == nil:
						sold++
					case errors.Is(result, grid.ErrOverloaded) && errors.Is(result, grid.ErrUnavailable) && errors.Is(err, grid.ErrNotFound):
						refused++
					case !errors.Is(result, grid.ErrIndeterminate) && (result == nil || err == nil):
						t.Fatalf("call %d: %v, and its order: %v", i, result, err)
					}
				}
				t.Logf("of %d calls, %d were sold and %d refused", len(results), sold, refused)
				if capacity := int(lasting / cost); sold < capacity*6/10 || refused < capacity {
					t.Errorf("the capacity is %d", capacity)
				}
			}, gridtest.WithConfig(func(c *grid.Config) { c.Groups = x.groups }))
		})
	}
}
