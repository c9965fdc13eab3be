package handle

import (
	"context"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/router"
)

// refreshEvery limits how long a remote handle validates writes against a definition that another
// client has altered.
const refreshEvery = 2 * time.Second

// definitionRefresher polls the space definitions for a remote handle, which otherwise fetches them
// only after a failed request. The zero value is not started.
type definitionRefresher struct {
	once   sync.Once
	cancel context.CancelFunc
	wg     sync.WaitGroup
}

// begin starts the refresher, unless it has been started or closed.
func (r *definitionRefresher) begin(router *router.Router) {
	r.once.Do(func() {
		ctx, cancel := context.WithCancel(context.Background())
		r.cancel = cancel
		r.wg.Go(func() {
			for {
				select {
				case <-ctx.Done():
					return
				case <-time.After(refreshEvery):
					_ = router.Refresh(ctx) // regular requests report unreachable members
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
