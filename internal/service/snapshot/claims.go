package snapshot

import (
	"context"
	"slices"

	"github.com/spacegrid/spacegrid/grid/space"
)

// An OpClaims names a Space, one of the Partitions, and in From.Order the number after which the claims are wanted. The reply has
// them in Partial, and in Next.Order the number for the next request, or 0 if there are no more.

// ClaimPageBytes is the size at which the reply to an OpClaims ends.
const ClaimPageBytes = 1 << 20

// Claims passes fn the claims and delays of a space in a partition, a page at a time, as space.Snapshot.EncodeClaims returns them.
func (s *Snapshot) Claims(ctx context.Context, id space.ID, p space.PartitionID, fn func(claims []byte)) error {
	at := slices.IndexFunc(s.holders, func(h Holder) bool { return slices.Contains(h.Partitions, p) })
	if at < 0 {
		return errIncomplete
	}
	for q := (Request{Op: OpClaims, Partitions: []space.PartitionID{p}, Query: Query{Space: id}}); ; {
		r, err := s.ask(ctx, s.holders[at].Member, q)
		if err != nil {
			return err
		}
		if fn(r.Partial); r.Next.Order == 0 {
			return nil
		}
		if r.Next.Order <= q.From.Order {
			return errIncomplete
		}
		q.From = r.Next
	}
}
