package router

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

const (
	// forwarded is a flag in the group ID of a request that a member has forwarded. Such a request is
	// not forwarded again, so members with different partition tables cannot create a loop.
	forwarded control.GroupID = 1 << 16
	// forwardTries limits the members that a request is forwarded to while each answers that it is
	// not the leader. After that, retrying is up to the client.
	forwardTries = 3
	// handshakeTimeout limits how long Hello waits for other groups.
	handshakeTimeout = 250 * time.Millisecond
	// waitGrace is how long an empty answer from one group is delayed for blocking commands in other
	// groups, whose answers usually follow shortly.
	waitGrace = 100 * time.Millisecond
	// forwardBytes limits the size of the entries in a combined answer, not counting the last entry.
	forwardBytes = 4 << 20
)

// Forwarder wraps a member's Service for callers with a stale partition table. It forwards a
// request for a partition that has moved to the group that owns the partition now. A request can
// therefore keep its original group across retries, and clients of releases that predate moves keep
// working.
//
// A command is forwarded unchanged, and is resent only if it provably had no effect. The caller
// remains responsible for its identity and for retries.
type Forwarder struct {
	rpc.Service
	Router *Router
	// HasCopy reports whether this member's replica of g has all of p, either sealed by a move or serving.
	HasCopy func(g control.GroupID, p space.PartitionID) bool
}

// ownerGroup returns the group that owns partition p according to s. It returns g, to which a request was
// sent, if that request may not be forwarded.
func ownerGroup(s *control.State, g control.GroupID, p space.PartitionID) control.GroupID {
	if g&forwarded != 0 || int(p) >= len(s.Table) || s.Level < space.LevelManaged {
		return g
	}
	return s.Table[p]
}

// servingGroup returns the group that must serve a request for partition p that was sent to g.
//
// A caller that asks the target of a move has either learned of the decision before this member, or
// has a table from before the partition left that group. The source serves until the copy is sealed,
// and no decision comes earlier.
func (x *Forwarder) servingGroup(s *control.State, g control.GroupID, p space.PartitionID) control.GroupID {
	owner := ownerGroup(s, g, p)
	if owner == g {
		return g
	}
	if m, ok := control.ScaleOf(s).MoveOf(g); ok && m.Partition == p && m.To == g && x.HasCopy(g, p) {
		return g
	}
	return owner
}

// splitByOwner returns the indexes of the items by owner group, or nil if g owns them all.
func splitByOwner[T any](x *Forwarder, g control.GroupID, items []T, partition func(*T) space.PartitionID) map[control.GroupID][]int {
	s, first := x.Router.State(), 0
	for first < len(items) && x.servingGroup(s, g, partition(&items[first])) == g {
		first++
	}
	if first == len(items) {
		return nil
	}
	by := map[control.GroupID][]int{}
	for i := range items {
		to := x.servingGroup(s, g, partition(&items[i]))
		by[to] = append(by[to], i)
	}
	return by
}

func pick[T any](items []T, indexes []int) []T {
	picked := make([]T, len(indexes))
	for i, at := range indexes {
		picked[i] = items[at]
	}
	return picked
}

// firstRun returns the longest prefix of ps that has a single owner group, and that group.
func (x *Forwarder) firstRun(g control.GroupID, ps []space.PartitionID) (control.GroupID, []space.PartitionID) {
	if len(ps) == 0 {
		return g, ps
	}
	s := x.Router.State()
	to, n := x.servingGroup(s, g, ps[0]), 1
	for n < len(ps) && x.servingGroup(s, g, ps[n]) == to {
		n++
	}
	return to, ps[:n]
}

// forwardTo runs a request that was sent to g on the group to. If the two are the same, it calls
// the local service.
func forwardTo[T any](ctx context.Context, x *Forwarder, g, to control.GroupID, over *rpc.Links, ask func(context.Context, rpc.Service, control.GroupID) (T, error)) (answer T, err error) {
	if to == g {
		return ask(ctx, x.Service, g&^forwarded)
	}
	loop := x.Router.newRetryLoop(ctx, to)
	defer loop.end()
	loop.links = over
	for {
		var svc rpc.Service
		if svc, err = loop.service(); err == nil {
			if answer, err = ask(loop.attemptCtx, svc, to|forwarded); !isNotLeader(err) {
				return answer, err
			}
		}
		if !loop.retry(err) || loop.tried == forwardTries {
			return answer, &rpc.NotLeaderError{Group: g}
		}
	}
}

func isNotLeader(err error) bool {
	_, is := errors.AsType[*rpc.NotLeaderError](err)
	return is
}

// Submit implements rpc.Service.
func (x *Forwarder) Submit(ctx context.Context, g control.GroupID, subs []rpc.Submission) []rpc.Outcome {
	by := splitByOwner(x, g, subs, func(s *rpc.Submission) space.PartitionID { return s.Partition })
	if by == nil {
		return x.Service.Submit(ctx, g&^forwarded, subs)
	}
	return x.submitSplit(ctx, g, subs, by)
}

var errOtherAnswered = errors.New("cluster: another group has answered a request that waits")

func granted(out rpc.Outcome) bool {
	reply, err := decoded(out)
	return err == nil && reply.Code == space.OK
}

// submitSplit submits to several groups concurrently.
func (x *Forwarder) submitSplit(ctx context.Context, g control.GroupID, subs []rpc.Submission, by map[control.GroupID][]int) []rpc.Outcome {
	var c space.Command
	waits := space.DecodeCommand(&c, subs[0].Command) == nil && len(c.Ops) > 0 && c.Ops[0].Wait > 0
	over := &x.Router.links
	if waits {
		linkIndex, ok := x.Router.waits.acquireLink()
		if !ok {
			return slices.Repeat([]rpc.Outcome{{Err: rpc.ErrOverloaded}}, len(subs))
		}
		defer x.Router.waits.releaseLink(linkIndex)
		over = &x.Router.waits.links[linkIndex]
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var open atomic.Int32
	open.Store(int32(len(by)))
	outs := make([]rpc.Outcome, len(subs))
	var wg sync.WaitGroup
	for to, indexes := range by {
		wg.Go(func() {
			some, err := forwardTo(ctx, x, g, to, over, func(ctx context.Context, svc rpc.Service, to control.GroupID) ([]rpc.Outcome, error) {
				some := svc.Submit(ctx, to, pick(subs, indexes))
				if slices.ContainsFunc(some, func(o rpc.Outcome) bool { return !isNotLeader(o.Err) }) {
					return some, nil
				}
				return nil, some[0].Err
			})
			for i, at := range indexes {
				if outs[at].Err = err; err == nil {
					outs[at] = some[i]
				}
				if rpc.Repeatable(outs[at].Err) && errors.Is(context.Cause(ctx), errOtherAnswered) {
					// Report the command as still queued, so that the caller resends it without suspecting
					// this member.
					outs[at] = rpc.Outcome{Reply: (&space.Reply{Code: space.CodeWaiting, Failed: -1}).Append(nil)}
				}
			}
			if waits {
				if open.Add(-1) > 0 && (err == nil || to != g) && !slices.ContainsFunc(some, granted) {
					backoff.Pause(ctx, waitGrace)
				}
				cancel(errOtherAnswered)
			}
		})
	}
	wg.Wait()
	return outs
}

// Read implements rpc.Service.
func (x *Forwarder) Read(ctx context.Context, g control.GroupID, level rpc.Level, gets []rpc.Get) ([]rpc.Found, error) {
	by := splitByOwner(x, g, gets, func(get *rpc.Get) space.PartitionID { return get.Partition })
	if by == nil {
		return x.Service.Read(ctx, g&^forwarded, level, gets)
	}
	found, answered := make([]rpc.Found, len(gets)), len(gets)
	for to, indexes := range by {
		some, err := forwardTo(ctx, x, g, to, &x.Router.links, func(ctx context.Context, svc rpc.Service, to control.GroupID) ([]rpc.Found, error) {
			return svc.Read(ctx, to, level, pick(gets, indexes))
		})
		if err != nil {
			return nil, err
		}
		for i := range some {
			found[indexes[i]] = some[i]
		}
		if len(some) < len(indexes) {
			answered = min(answered, indexes[len(some)])
		}
	}
	n := 0
	for size := 0; n < answered && size < forwardBytes; n++ {
		size += len(found[n].Entry.Key) + len(found[n].Entry.Value)
	}
	return found[:n], nil
}

// Match implements rpc.Service.
func (x *Forwarder) Match(ctx context.Context, g control.GroupID, level rpc.Level, q rpc.Match) (rpc.Matched, error) {
	var to control.GroupID
	to, q.Partitions = x.firstRun(g, q.Partitions)
	return forwardTo(ctx, x, g, to, &x.Router.links, func(ctx context.Context, svc rpc.Service, to control.GroupID) (rpc.Matched, error) {
		return svc.Match(ctx, to, level, q)
	})
}

// Aggregate implements rpc.Service.
func (x *Forwarder) Aggregate(ctx context.Context, g control.GroupID, level rpc.Level, q rpc.Aggregate) (rpc.Aggregated, error) {
	var to control.GroupID
	to, q.Partitions = x.firstRun(g, q.Partitions)
	return forwardTo(ctx, x, g, to, &x.Router.links, func(ctx context.Context, svc rpc.Service, to control.GroupID) (rpc.Aggregated, error) {
		return svc.Aggregate(ctx, to, level, q)
	})
}

// Browse implements rpc.Service.
func (x *Forwarder) Browse(ctx context.Context, g control.GroupID, level rpc.Level, q rpc.Browse) (rpc.Browsed, error) {
	to := x.servingGroup(x.Router.State(), g, q.Partition)
	return forwardTo(ctx, x, g, to, &x.Router.links, func(ctx context.Context, svc rpc.Service, to control.GroupID) (rpc.Browsed, error) {
		return svc.Browse(ctx, to, level, q)
	})
}

// Explain implements rpc.Service.
func (x *Forwarder) Explain(ctx context.Context, g control.GroupID, q rpc.Match) (all rpc.Explained, err error) {
	by := splitByOwner(x, g, q.Partitions, func(p *space.PartitionID) space.PartitionID { return *p })
	if by == nil {
		return x.Service.Explain(ctx, g&^forwarded, q)
	}
	for to, indexes := range by {
		part := q
		part.Partitions = pick(q.Partitions, indexes)
		one, err := forwardTo(ctx, x, g, to, &x.Router.links, func(ctx context.Context, svc rpc.Service, to control.GroupID) (rpc.Explained, error) {
			return svc.Explain(ctx, to, part)
		})
		if err != nil {
			return rpc.Explained{}, err
		}
		rpc.MergeExplained(&all, one)
	}
	return all, nil
}

// Invoke implements rpc.Service.
func (x *Forwarder) Invoke(ctx context.Context, g control.GroupID, call rpc.Invocation) ([]byte, error) {
	if g&rpc.OnFollower != 0 {
		return x.Service.Invoke(ctx, g, call)
	}
	to, over := x.servingGroup(x.Router.State(), g, call.Partition), x.Router.linksFor(call.Partition)
	return forwardTo(ctx, x, g, to, over, func(ctx context.Context, svc rpc.Service, to control.GroupID) ([]byte, error) {
		return svc.Invoke(ctx, to, call)
	})
}

// Hello implements rpc.Service. The handshake also covers partitions that have moved and that the
// caller may still expect in g, provided that their groups answer in time.
func (x *Forwarder) Hello(ctx context.Context, g control.GroupID) (all []rpc.Greeting, err error) {
	s := x.Router.State()
	if probed, there := s.Group(g &^ (rpc.OnFollower | forwarded)); there && g&rpc.OnFollower != 0 {
		_, err := x.Router.handshake(ctx, probed.ID)
		return nil, err
	}
	if _, there := s.Group(g); there || g == 0 || g > control.ScaleOf(s).Retired() {
		if all, err = x.Service.Hello(ctx, g&^forwarded); err != nil || g&forwarded != 0 {
			return all, err
		}
		s = x.Router.State()
	}
	elsewhere := map[control.GroupID]bool{}
	for p, to := range s.Table {
		if to != g && control.ScaleOf(s).SoughtIn(space.PartitionID(p), g) {
			elsewhere[to] = true
		}
	}
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	var mu sync.Mutex // guards all
	var wg sync.WaitGroup
	for to := range elsewhere {
		wg.Go(func() {
			// A caller whose partition is missing from the answer retries.
			more, _ := x.Router.handshake(ctx, to)
			mu.Lock()
			defer mu.Unlock()
			all = append(all, slices.DeleteFunc(more, func(one rpc.Greeting) bool { return x.servingGroup(s, g, one.Partition) != to })...)
		})
	}
	wg.Wait()
	return all, nil
}

// Own returns the group ID to pass to Hello for a handshake that covers only the partitions that g
// itself owns.
func Own(s *control.State, g control.GroupID) control.GroupID {
	if control.ScaleOf(s).Moved > 0 {
		return g | forwarded
	}
	return g
}

// handshake asks a group's leader for the history and clock of its partitions.
func (r *Router) handshake(ctx context.Context, g control.GroupID) ([]rpc.Greeting, error) {
	return Ask(ctx, r, g, rpc.Linearizable, func(ctx context.Context, svc rpc.Service) ([]rpc.Greeting, error) {
		return svc.Hello(ctx, Own(r.State(), g))
	})
}

// Follow implements rpc.Service. A stream request has no group ID to carry the forwarded flag, so
// it is forwarded only after the table has been brought up to date.
func (x *Forwarder) Follow(ctx context.Context, req rpc.FollowRequest, send func(rpc.FollowItem) error) error {
	elsewhere := func() bool {
		s := x.Router.State()
		return s.Level >= space.LevelManaged && slices.ContainsFunc(req.From, func(f rpc.FollowFrom) bool {
			return int(f.Partition) < len(s.Table) && !x.Router.holds(s.Table[f.Partition])
		})
	}
	if elsewhere() && x.Router.cfg.Topology.Agree(ctx) == nil && elsewhere() {
		return x.Router.Follow(ctx, req, send)
	}
	return x.Service.Follow(ctx, req, send)
}
