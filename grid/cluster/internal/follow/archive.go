package follow

import (
	"context"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/group"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
)

// archivedEntries completes the snapshot of one space with the entries that were archived when img
// was taken. It pages through a store that has reached the snapshot's seq.
//
// The store keeps changing, so two kinds of its entries are skipped: those that img has, and those
// with a version above its seq. The latter changed after the snapshot, and the subscriber gets that
// change, with the whole value, afterwards.
func (s *followStream) archivedEntries(ctx context.Context, pl *followCursor, p *group.Hosted, img *space.Image, id space.ID) error {
	inImage := map[string]struct{}{}
	img.Scan(id, func(e space.Entry) bool {
		inImage[string(e.Key)] = struct{}{}
		return true
	})
	q := rpc.Browse{Space: id, Partition: pl.id, Since: p.StoreSeq(img.Seq()), Limit: rpc.MaxMatched}
	for more := true; more; more = len(q.Behind) > 0 {
		page, _, err := pl.h.archive.Browse(ctx, p, &q)
		if err != nil {
			return err
		}
		q.Behind = page.Next
		err = s.entries(ctx, pl, img, id, func(yield func(space.Entry) bool) {
			for _, e := range page.Entries {
				if _, sent := inImage[string(e.Key)]; !sent && !e.Kind.IsStructure() && e.Version <= img.Seq() && !yield(e) {
					return
				}
			}
		})
		if err != nil {
			return err
		}
	}
	return nil
}
