package txqueue

import (
	"context"

	"github.com/spacegrid/spacegrid/grid/internal/router"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
)

// The transactions of a batch run one at a time, so a round trip in the turn of each would add up. The batch therefore
// reads the keys that its waiters have announced in one round, after it has got its locks. The waiters cannot read them
// earlier, because the batches before may change them, and one stale read aborts a whole batch.

// maxBatchPrefetch limits the keys that a batch reads in advance.
const maxBatchPrefetch = 512

// likelyKeys returns the keys that the oldest waiters of a queue will probably read.
func (qs *Queues) likelyKeys(q *txKeyQueue) map[Key]struct{} {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	keys := map[Key]struct{}{}
	for _, t := range q.waiting[:min(len(q.waiting), maxTxBatch)] {
		for _, k := range t.likely {
			if keys[k] = struct{}{}; len(keys) == maxBatchPrefetch {
				return keys
			}
		}
	}
	return keys
}

// prefetch reads those of keys into the overlay that it lacks. A key that is locked or cannot be read in time is left to
// its transaction.
func (r *txBatch) prefetch(ctx context.Context, to Router, keys map[Key]struct{}) {
	var lookups []*router.Lookup
	for k := range keys {
		if _, known := r.get(k); !known {
			key := []byte(k.Key)
			lookups = append(lookups, &router.Lookup{Get: rpc.Get{Partition: to.State().PartitionOf(k.Space, key), Space: k.Space, Key: key, Settled: true}})
		}
	}
	if len(lookups) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, RunTimeout)
	defer cancel()
	to.Read(ctx, rpc.Speculative, lookups)
	for _, l := range lookups {
		if l.Err == nil && (l.Found.Code == space.OK || l.Found.Code == space.CodeNotFound) {
			r.read(Key{l.Space, string(l.Key)}, &l.Found.Entry, l.Found.Code == space.OK)
		}
	}
}
