//go:build proof

package sites

import (
	"context"
	"time"

	"github.com/spacegrid/spacegrid/internal/proof/chaos/timed"
)

// timedSteps is the number of items that are made before a jump of the clocks, and during it.
const timedSteps = 2 * timed.Kinds

// jumpClocks makes leases, locks, claims, delays and large values, half of them while the primary's clocks are wrong. It returns when
// the clocks are right, and the repository has all of that.
func (s *stage) jumpClocks() *timed.Workload {
	w := timed.New(*seed<<16 + uint64(s.rounds))
	w.LongClaims = true
	steps := func() {
		for range timedSteps {
			await(s, "make a timed item", func(ctx context.Context) error { return w.Step(ctx, s.client) })
		}
	}
	steps()
	w.DrawJump().Run(s, s.primary.Lab, s.storage.Repository, steps)
	return w
}

// auditTimed checks that the primary has the items with their ends.
func (s *stage) auditTimed(w *timed.Workload) { w.Audit(s, s.client, time.Now(), 0) }

// dropTimed removes the items before their claims end, which a later tail would have.
func (s *stage) dropTimed() { must(s, s.client.DropSpace(s.Context(), timed.Space)) }
