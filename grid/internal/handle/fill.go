package handle

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/router"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/declared"
)

const (
	// maxFillBytes is the total size of keys and values at which no further partition is asked.
	maxFillBytes = 64 << 20
	// fullReplyBytes is the reply size at which a partition stops, regardless of the limit.
	fullReplyBytes = 4 << 20
	// fillTimeout limits how long one unresponsive group can delay the return of entries that are
	// already taken or claimed.
	fillTimeout = 2 * time.Second
)

// ErrPartial is grid.ErrPartial.
var ErrPartial = errors.New("grid: done in part")

// limitFiller continues a take, claim or change in further partitions, after the first one returned
// fewer entries than the limit. A change never visits a partition twice, because the changed
// entries may still match.
type limitFiller struct {
	h       *Handle
	op      space.Op
	until   time.Time // no partition is asked after it; zero: no deadline
	entries []space.Entry
	bytes   int
}

// AcquireMany is acquire over as many partitions as the operation's limit needs. The operation has
// taken effect on all returned entries, even if there is also an error.
func (h *Handle) AcquireMany(ctx context.Context, def *space.Definition, op space.Op) ([]space.Entry, error) {
	es, err := h.acquire(ctx, def, op)
	if err != nil || len(es) >= op.Limit {
		return es, declared.Explain(&op, err)
	}
	op.Wait = 0
	f := limitFiller{h: h, op: op}
	if op.Code == space.OpClaimMatch { // the leases of the first claims are already running
		f.until = time.Now().Add(cmp.Or(op.Lease, def.ClaimLease, space.DefaultClaimLease) / 4)
	}
	first, again := def.PartitionOf(es[0].Key, h.Partitions()), f.add(es)
	groups := h.Router.Groups()
	if _, ok := h.Routed(def, op.Template, op.Predicate); ok {
		groups = [][]space.PartitionID{{first}}
	}
	for _, i := range rand.Perm(len(groups)) {
		rest := slices.DeleteFunc(slices.Clone(groups[i]), func(p space.PartitionID) bool { return p == first && !again })
		if len(rest) == 0 {
			continue
		}
		switch err := f.from(ctx, rotateRandomly(rest)); {
		case errors.Is(err, rpc.ErrIndeterminate):
			return f.entries, fmt.Errorf("grid: after %d entries: %w", len(f.entries), err)
		case err != nil && op.Code == space.OpChangeMatch:
			// Do not wrap the cause: callers would take it to mean that nothing has changed.
			return f.entries, fmt.Errorf("%w: %d entries were changed, and others were not: %s", ErrPartial, len(f.entries), reasonOf(declared.Explain(&op, err)))
		}
		// A take or claim skips a failing group, because callers discard results that come with an error.
		// They get the error once no other matches are left.
	}
	return f.entries, nil
}

// reasonOf returns the text of an error without a refusal's hint, which may say that nothing was changed.
func reasonOf(err error) string {
	if refused, ok := errors.AsType[*space.Error](err); ok {
		return (&space.Error{Code: refused.Code, Detail: refused.Detail}).Error()
	}
	return err.Error()
}

// add collects one partition's entries. It reports whether to ask that partition again because it
// stopped at the limits of a command.
func (f *limitFiller) add(es []space.Entry) (again bool) {
	size := 0
	for i := range es {
		size += len(es[i].Key) + len(es[i].Value)
	}
	f.entries, f.bytes = append(f.entries, es...), f.bytes+size
	return f.op.Code != space.OpChangeMatch && (len(es) >= space.MaxOps || size >= fullReplyBytes)
}

// wanted returns how many entries to ask for next.
func (f *limitFiller) wanted() int {
	if f.bytes >= maxFillBytes || !f.until.IsZero() && time.Now().After(f.until) {
		return 0
	}
	return min(f.op.Limit-len(f.entries), space.MaxOps)
}

// from fills from the partitions of one group. It first counts each partition's matches with a
// read, so that many partitions share one round of the log and none is asked needlessly.
func (f *limitFiller) from(ctx context.Context, rest []space.PartitionID) error {
	for wanted := f.wanted(); wanted > 0 && len(rest) > 0; wanted = f.wanted() {
		m, err := f.findMatches(ctx, rest, wanted)
		if err != nil {
			return err
		}
		shares := map[space.PartitionID]int{}
		for i := range m.Entries {
			shares[f.h.PartitionOf(f.op.Space, m.Entries[i].Key)]++
		}
		if m.Done == 0 { // the first one may have enough by itself
			m.Done, shares[rest[0]] = 1, wanted
		}
		var calls []*router.Call
		for _, p := range rest[:m.Done] {
			if op := f.op; shares[p] > 0 {
				op.Limit = shares[p]
				calls = append(calls, &router.Call{Partition: p, Ops: []space.Op{op}})
			}
		}
		rest = rest[m.Done:]
		f.h.Router.Do(ctx, calls)
		var failed error
		for _, c := range calls {
			es, err := callEntries(c)
			if f.add(es) {
				rest = append(rest, c.Partition)
			}
			if err != nil && !errors.Is(err, space.ErrNotFound) && !errors.Is(failed, rpc.ErrIndeterminate) {
				failed = err
			}
		}
		if failed != nil {
			return failed
		}
	}
	return nil
}

// findMatches reads the first matches in partitions of one group.
func (f *limitFiller) findMatches(ctx context.Context, partitions []space.PartitionID, limit int) (rpc.Matched, error) {
	if f.op.Code != space.OpChangeMatch {
		timeout := fillTimeout
		if !f.until.IsZero() {
			timeout = min(timeout, time.Until(f.until))
		}
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, timeout)
		defer cancel()
	}
	m, err := f.h.Router.Match(ctx, rpc.Linearizable, rpc.Match{
		Space: f.op.Space, Template: f.op.Template, Predicate: f.op.Predicate, Partitions: partitions,
		Limit: limit, AllowScan: f.op.Flags&space.FlagAllowScan != 0, Whole: true,
	})
	switch {
	case errors.Is(err, rpc.ErrIndeterminate): // a read has no effect
		return m, rpc.ErrUnavailable
	case err != nil:
		return m, err
	}
	return m, m.Code.Err()
}
