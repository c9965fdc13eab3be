package readers

import (
	"context"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
)

// A read does not find an entry that is claimed or delayed. If its row has changed or its write was rejected, the reader's
// operation meets the claim, and the next round reads the entry as a job. A delayed one then gets its row. One that a consumer
// holds is a difference until the claim ends.

// concludeClaimed takes in that an operation has met a claim, and reports whether the key stays due.
func (w *waitingKeys) concludeClaimed(v *verdict, now time.Time) (again bool) {
	k := v.waiting
	switch k.absent = false; {
	case !w.policy.follows, k.migrating, !k.hidden && k.named == 0 && !v.restores:
		w.block(v.key, obstacleClaim, now)
	case k.hidden:
		w.block(v.key, obstacleHidden, now)
	default:
		k.hidden = true
		return true
	}
	return false
}

func (w *waitingKeys) noteHidden(key string) {
	if k := w.keys[key]; k != nil {
		k.hidden = true
	}
}

// readHidden fills in those of entries that were not found, and that a claim is known to have hidden.
func (x *rereader) readHidden(ctx context.Context, keys [][]byte, entries []space.Entry) error {
	var calls []*cluster.Call
	var positions []int
	x.withKeys(func(w *waitingKeys) {
		for i, key := range keys {
			k := w.keys[string(key)]
			if k == nil || !k.hidden {
				continue
			}
			k.hidden = entries[i].Version == 0
			if k.hidden {
				delayed := space.Op{Code: space.OpReadJobs, Space: x.def.ID, Key: key, Target: uint64(space.JobDelayed)}
				running := delayed
				running.Target = uint64(space.JobRunning)
				calls, positions = append(calls, &cluster.Call{Partition: k.partition, Ops: []space.Op{delayed, running}}), append(positions, i)
			}
		}
	})
	if calls == nil {
		return nil
	}
	x.router.Do(ctx, slices.Clone(calls))
	for n, c := range calls {
		if c.Err == nil {
			c.Err = c.Reply.Err()
		}
		if c.Err != nil {
			return c.Err
		}
		for i := range c.Reply.Results {
			if found := c.Reply.Results[i].Entries; len(found) > 0 {
				entries[positions[n]] = found[0]
			}
		}
	}
	return nil
}
