package processingunit_test

import (
	"context"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/processingunit"
)

// A call whose response is too large says so, and has no effect.
func TestAResponseThatIsTooLargeHasNoEffect(t *testing.T) {
	export := processingunit.Method[ticketRequest, stay]{Unit: "inn", Name: "export"}
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		c.Deploy(func() *processingunit.Unit {
			u := processingunit.New("inn")
			bookings := processingunit.Space[stay](u, "bookings")
			export.Handle(u, func(_ context.Context, tx *grid.Tx, r ticketRequest) (stay, error) {
				return stay{Guest: strings.Repeat("x", 4<<20)}, bookings.In(tx).Write(stay{ID: r.Show})
			})
			return u
		})
		client, ctx := c.Dial(), t.Context()
		_, err := export.Call(ctx, client, ticketRequest{Show: "a"})
		stored := must(must(grid.OpenSpace[stay](ctx, client, "bookings")).Count(ctx, nil))
		if err == nil || !strings.Contains(err.Error(), "no effect; return less") || stored != 0 {
			t.Errorf("%d entries after %v", stored, err)
		}
	})
}
