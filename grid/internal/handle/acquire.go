package handle

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/checked"
	"github.com/spacegrid/spacegrid/grid/internal/router"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/internal/typed"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/predicate"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/network/access"
)

// longWait is the timeout that stands in for Forever.
const longWait = 100 * 365 * 24 * time.Hour

// WaitOf validates a Wait option and returns the timeout.
func WaitOf(d time.Duration) (time.Duration, error) {
	switch {
	case d == space.Forever:
		return longWait, nil
	case d < 0:
		return 0, &space.Error{Code: space.CodeInvalid, Detail: fmt.Sprintf("a wait of %v", d), Hint: "give 0 not to wait, or grid.Forever"}
	}
	return min(d, longWait), nil
}

// ScanFlag returns FlagAllowScan if allow is set.
func ScanFlag(allow bool) space.OpFlags {
	if allow {
		return space.FlagAllowScan
	}
	return 0
}

// acquire takes, claims or changes entries by filter in one partition that has matches, and returns
// them. If there are none, it blocks for op.Wait and then returns ErrNotFound.
func (h *Handle) acquire(ctx context.Context, def *space.Definition, op space.Op) ([]space.Entry, error) {
	wait, err := WaitOf(op.Wait)
	if err != nil {
		return nil, err
	}
	if err := def.CheckMode(&op); err != nil {
		return nil, err
	}
	if h.Secured { // check rights up front, not only once there is a match
		check := access.From(ctx).Checker(h.Router.State())
		if err := check.Ops([]space.Op{op}); access.Refused(err) {
			return nil, err
		}
	}
	op.Wait = wait
	if p, ok := h.Routed(def, op.Template, op.Predicate); ok {
		es, err := h.AcquireIn(ctx, p, op)
		return es, WaitError(ctx, wait, err)
	}
	op.Wait = 0
	es, err := h.acquireNow(ctx, op)
	if wait > 0 && errors.Is(err, space.ErrNotFound) {
		op.Wait = wait
		es, err = h.acquireBlocking(ctx, op)
	}
	return es, WaitError(ctx, wait, err)
}

// acquireBlocking waits in all partitions and executes the operation in the first one that gets a
// match.
func (h *Handle) acquireBlocking(ctx context.Context, op space.Op) ([]space.Entry, error) {
	if h.Closed.Load() {
		return nil, rpc.ErrRouterClosed
	}
	c := &router.Call{}
	c.Reply, c.Err = h.Router.WaitAny(ctx, op)
	es, err := callEntries(c)
	if err == nil {
		h.hints.hit(hintKey(&op), h.PartitionOf(op.Space, es[0].Key))
	}
	return es, err
}

// WaitError translates the error of a cancelled wait into the cause of the cancellation, provided
// that the error proves that the operation had no effect.
func WaitError(ctx context.Context, wait time.Duration, err error) error {
	if wait > 0 && ctx.Err() != nil && (errors.Is(err, space.ErrCancelled) || errors.Is(err, rpc.ErrUnavailable)) {
		return fmt.Errorf("grid: the wait was given up: %w", context.Cause(ctx))
	}
	if errors.Is(err, space.ErrCancelled) {
		return space.ErrNotFound
	}
	return err
}

// AcquireIn executes an operation in one partition, blocking there if op.Wait is set, and returns
// the entries.
func (h *Handle) AcquireIn(ctx context.Context, p space.PartitionID, op space.Op) ([]space.Entry, error) {
	if h.Closed.Load() {
		return nil, rpc.ErrRouterClosed
	}
	if def, ok := h.Router.State().SpaceByID(op.Space); ok { // the leader would refuse too, but may be unreachable
		if err := def.CheckMode(&op); err != nil {
			return nil, err
		}
	}
	c := &router.Call{Partition: p, Ops: []space.Op{op}}
	if op.Wait > 0 {
		h.Router.Wait(ctx, c)
	} else {
		checked.Do(ctx, h.Router, h, []*router.Call{c})
	}
	return callEntries(c)
}

// callEntries returns the entries or the error of a finished call.
func callEntries(c *router.Call) ([]space.Entry, error) {
	if c.Err != nil {
		return nil, c.Err
	}
	if err := c.Reply.Err(); err != nil {
		return nil, err
	}
	return c.Reply.Results[0].Entries, nil
}

// Routed returns the only partition that can hold matches, if the space is Together or the filter
// fixes its routing field to one value.
func (h *Handle) Routed(def *space.Definition, template, condition []byte) (space.PartitionID, bool) {
	return RoutedAmong(h.Partitions(), def, template, condition)
}

// RoutedAmong is routed for a given partition count.
func RoutedAmong(partitions int, def *space.Definition, template, condition []byte) (space.PartitionID, bool) {
	if def.Together {
		return def.PartitionOf(nil, partitions), true
	}
	if def.Routing == "" {
		return 0, false
	}
	var values [][]byte
	if v, ok := msgp.Field(template, def.Routing); ok && len(template) > 0 && !strings.Contains(def.Routing, ".") {
		values = [][]byte{v}
	} else if len(condition) > 0 {
		p, err := predicate.Decode(condition)
		if err != nil {
			return 0, false
		}
		b, _ := p.Bound(def.Routing)
		values = b.Equal
	}
	found := -1
	for _, v := range values {
		if k := msgp.KindOf(v); k != msgp.String && k != msgp.Int {
			continue // not a valid routing value
		}
		tag, err := typed.KeyOf(v)
		if err != nil || len(tag) == 0 || bytes.ContainsAny(tag, "{}") {
			return 0, false
		}
		p := int(space.PartitionOf(typed.RouteKey(tag, nil), partitions))
		if found >= 0 && p != found {
			return 0, false
		}
		found = p
	}
	return space.PartitionID(max(found, 0)), found >= 0
}

// acquireNow executes a non-blocking operation. It tries partitions that had matches recently, then
// falls back to a search.
func (h *Handle) acquireNow(ctx context.Context, op space.Op) ([]space.Entry, error) {
	key := hintKey(&op)
	for range hintTries {
		p, ok := h.hints.pick(key)
		if !ok {
			break
		}
		es, err := h.AcquireIn(ctx, p, op)
		if !errors.Is(err, space.ErrNotFound) {
			return es, err
		}
		h.hints.miss(key, p)
	}
	s := matchSearch{h: h, op: op, key: key}
	return s.run(ctx)
}

// matchSearch finds a partition in which an operation can succeed, by asking each group's leader
// which of its partitions has a match.
type matchSearch struct {
	h   *Handle
	op  space.Op
	key string
}

// matchLocation is the partition of a group in which a match was seen, and the partitions not
// searched yet.
type matchLocation struct {
	at   space.PartitionID
	seen bool
	rest []space.PartitionID
	err  error
}

// run asks one random group and, if that has no match, all others in parallel. An error is returned
// only if no group has a match. An indeterminate outcome ends the search, because it may have taken
// an entry and the caller must be told.
func (s *matchSearch) run(ctx context.Context) ([]space.Entry, error) {
	groups := slices.DeleteFunc(s.h.Router.Groups(), func(ps []space.PartitionID) bool { return len(ps) == 0 })
	rand.Shuffle(len(groups), func(i, j int) { groups[i], groups[j] = groups[j], groups[i] })
	if len(groups) == 0 {
		return nil, space.ErrNotFound
	}
	es, failed := s.acquireAt(ctx, s.findMatch(ctx, rotateRandomly(groups[0])))
	if len(es) > 0 || errors.Is(failed, rpc.ErrIndeterminate) {
		return es, failed
	}
	seen := make([]matchLocation, len(groups)-1)
	var wg sync.WaitGroup
	for i, partitions := range groups[1:] {
		wg.Go(func() { seen[i] = s.findMatch(ctx, rotateRandomly(partitions)) })
	}
	wg.Wait()
	for _, x := range seen {
		es, err := s.acquireAt(ctx, x)
		if len(es) > 0 || errors.Is(err, rpc.ErrIndeterminate) {
			return es, err
		}
		if failed == nil {
			failed = err
		}
	}
	if failed == nil {
		failed = space.ErrNotFound
	}
	return nil, failed
}

// rotateRandomly rotates partitions by a random offset, so that none is preferred.
func rotateRandomly(partitions []space.PartitionID) []space.PartitionID {
	start := rand.IntN(len(partitions))
	return append(slices.Clone(partitions[start:]), partitions[:start]...)
}

// findMatch finds the first match in partitions of one group. If matches may be archived it fails
// with ErrArchived, as the operation would. Reporting no match would make the caller believe that
// all work is done.
func (s *matchSearch) findMatch(ctx context.Context, partitions []space.PartitionID) matchLocation {
	if len(partitions) == 0 {
		return matchLocation{}
	}
	m, err := s.h.Router.Match(ctx, rpc.Linearizable, rpc.Match{
		Space: s.op.Space, Template: s.op.Template, Predicate: s.op.Predicate, Partitions: partitions,
		Limit: 1, AllowScan: s.op.Flags&space.FlagAllowScan != 0, Whole: true,
	})
	if err == nil {
		err = m.Code.Err()
	}
	if err != nil || len(m.Entries) == 0 {
		return matchLocation{err: err}
	}
	x := matchLocation{at: s.h.PartitionOf(s.op.Space, m.Entries[0].Key), seen: true}
	if i := slices.Index(partitions, x.at); i >= 0 {
		x.rest = partitions[i+1:]
	}
	return x
}

// acquireAt executes the operation where a match was seen. It resumes the search if another client
// got there first, or if the entry is blocked behind an earlier one with the same group value.
func (s *matchSearch) acquireAt(ctx context.Context, x matchLocation) ([]space.Entry, error) {
	for x.err == nil && x.seen {
		es, err := s.h.AcquireIn(ctx, x.at, s.op)
		switch {
		case err == nil:
			s.h.hints.hit(s.key, x.at)
			return es, nil
		case !errors.Is(err, space.ErrNotFound):
			return nil, err
		}
		x = s.findMatch(ctx, x.rest)
	}
	return nil, x.err
}

// TakeKey takes or claims the entry under a key.
func (h *Handle) TakeKey(ctx context.Context, op space.Op, key any) (e space.Entry, err error) {
	if op.Key, err = typed.Key(key); err != nil {
		return e, err
	}
	if op.Wait, err = WaitOf(op.Wait); err != nil {
		return e, err
	}
	es, err := h.AcquireIn(ctx, h.PartitionOf(op.Space, op.Key), op)
	if err != nil {
		return e, WaitError(ctx, op.Wait, err)
	}
	return es[0], nil
}

// TakeMatch implements TakeMatch for a resolved space. op carries the options.
func (h *Handle) TakeMatch(ctx context.Context, def *space.Definition, f typed.Filter, op space.Op) (_ []space.Entry, err error) {
	op.Code, op.Space = space.OpTakeMatch, def.ID
	if op.Template, op.Predicate, err = typed.FilterFor(def, f); err != nil {
		return nil, err
	}
	return h.AcquireMany(ctx, def, op)
}
