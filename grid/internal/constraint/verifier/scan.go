package verifier

import (
	"context"
	"math"
	"slices"

	"github.com/spacegrid/spacegrid/grid/internal/router"
	"github.com/spacegrid/spacegrid/grid/space"
)

// scanPartitions is how many partitions a scan reads at once.
const scanPartitions = 32

// scan passes all entries of a space to visit, some perhaps twice. A query would miss those that are claimed while it passes, so
// one command reads the visible, the claimed and the delayed entries of a page at the same moment.
func (v *Verifier) scan(ctx context.Context, id space.ID, visit func([]space.Entry) error) error {
	var waiting []*router.Call
	for p := range v.Router.State().Table {
		waiting = append(waiting, pageCall(id, space.PartitionID(p), 0))
	}
	for len(waiting) > 0 {
		calls := slices.Clone(waiting[:min(len(waiting), scanPartitions)])
		if err := v.do(ctx, calls); err != nil {
			return err
		}
		waiting = waiting[len(calls):]
		var entries []space.Entry
		for _, c := range calls {
			page, next, more := pageOf(c.Reply.Results)
			if entries = append(entries, page...); more {
				waiting = append(waiting, pageCall(id, c.Partition, next))
			}
		}
		if err := visit(entries); err != nil {
			return err
		}
	}
	return nil
}

func pageCall(id space.ID, p space.PartitionID, from uint64) *router.Call {
	c := &router.Call{Partition: p}
	for _, state := range []space.JobState{space.JobRunning, space.JobDelayed, space.JobReady} {
		c.Ops = append(c.Ops, space.Op{Code: space.OpReadJobs, Space: id, Target: uint64(state), Match: space.Seq(from), Limit: pageEntries})
	}
	return c
}

// pageOf returns the entries in the results of a pageCall, and the order number at which the next page begins. That is the
// earliest at which one of the results may have been cut short, by its limit or by the size of the reply.
func pageOf(results []space.Result) (entries []space.Entry, next uint64, more bool) {
	next = math.MaxUint64
	for i := range results {
		found := results[i].Entries
		if entries = append(entries, found...); len(found) > 0 && len(found) < results[i].Count {
			next, more = min(next, found[len(found)-1].Order+1), true
		}
	}
	return entries, next, more
}
