package grid

import (
	"context"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster"
)

// refreshEvery is how long a remote handle may hold writes against a definition that
// somebody else has altered.
const refreshEvery = 2 * time.Second

// definitionRefresher keeps the definitions of a remote handle up to date, which otherwise asks for
// them only when a request fails. The zero value has not begun.
type definitionRefresher struct {
	once   sync.Once
	cancel context.CancelFunc
	wg     sync.WaitGroup
}

// begin starts it, unless it has been started or closed.
func (r *definitionRefresher) begin(router *cluster.Router) {
	r.once.Do(func() {
		ctx, cancel := context.WithCancel(context.Background())
		r.cancel = cancel
		r.wg.Go(func() {
			for {
				select {
				case <-ctx.Done():
					return
				case <-time.After(refreshEvery):
					_ = router.Refresh(ctx) // requests tell of members that do not answer
				}
			}
		})
	})
}

func (r *definitionRefresher) close() {
	r.once.Do(func() {})
	if r.cancel != nil {
		r.cancel()
	}
	r.wg.Wait()
}
