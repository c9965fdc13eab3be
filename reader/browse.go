package reader

import (
	"context"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/disk/store"
)

// Browse calls fn for the stored entries of a space behind a key, in the order of keys,
// until it returns false, and returns the position that they were read at. A store that
// has not come as far as least looks at nothing. The entry is valid during the call only.
func (r *Reader) Browse(ctx context.Context, p space.PartitionID, id space.ID, behind []byte, least space.Seq, fn func(*space.Entry) bool) (at space.Position, err error) {
	err = r.viewPartition(p, func(n *store.Snapshot, m store.Mark) error {
		if at = m.Position(); at.Seq < least {
			return nil
		}
		return n.Browse(ctx, p, m.Generation, id, behind, func(key []byte, row *store.Row) bool {
			e := row.Entry(key)
			return fn(&e)
		})
	})
	return at, err
}
