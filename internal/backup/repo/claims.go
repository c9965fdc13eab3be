package repo

import (
	"context"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/disk/store"
)

// MaxClaimBytes limits the claims of a promotion, so that they fit into its object.
const MaxClaimBytes = 64 << 20

// SetClaims sets Head.Claims. Call Promote next.
func (w *Writer) SetClaims(claims [][]byte) { w.head.Claims = claims }

// carryClaims leaves the claims of a planned promotion with a store whose partitions are at its forks.
func (r *Repository) carryClaims(ctx context.Context, s *store.Store, p *Promotion, forks []Fork) error {
	if !p.Planned {
		return nil
	}
	h, err := r.head(ctx, p.Fork.Head)
	if err != nil {
		return err
	}
	if len(h.Claims) > len(forks) {
		return r.damaged(logName(h.Number), "has claims of too many partitions")
	}
	left := map[space.PartitionID]*store.Unfinished{}
	for i, claims := range h.Claims {
		if len(claims) > 0 {
			// Any index but 0 makes all replicas load the partition from one store.
			left[space.PartitionID(i)] = &store.Unfinished{At: forks[i].Position(), Index: 1, Transactions: space.CarriedClaims(claims)}
		}
	}
	return s.Leave(left)
}
