package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/group"
	"github.com/spacegrid/spacegrid/grid/cluster/internal/membership"
	"github.com/spacegrid/spacegrid/grid/internal/router"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/order"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/service/merge"
)

// orderedSinks is the part of a member's Sinks that feeds sinks in commit order.
type orderedSinks interface {
	// UseOrder is called once, before any other method. level returns that of the grid.
	UseOrder(leaders merge.Leaders, level func() space.Level)
	// Ordered reports whether a sink wants the commit order. It does not block.
	Ordered(def Sink) bool
	// Offer answers a request for the partitions of one group.
	Offer(q *merge.Request, ends []merge.End) []merge.Offer
}

// commitOrder is a member's side of the commit order: it draws and issues stamps, and collects and offers changes.
type commitOrder struct {
	n      *localNode
	sinks  orderedSinks // nil if the member feeds none
	cached atomic.Pointer[group.OrderedSpaces]
}

var _ merge.Leaders = (*commitOrder)(nil)

// offerRequest is the body of rpc.CallOffer.
type offerRequest struct {
	Group   GroupID        `json:"group"`
	Request *merge.Request `json:"request"`
}

func (o *commitOrder) init(n *localNode) {
	o.n, o.sinks = n, n.ext.ordered
	if o.sinks != nil {
		o.sinks.UseOrder(o, func() space.Level { return n.Cluster.State().Level })
	}
}

// Spaces returns the spaces whose commands get stamps.
func (o *commitOrder) Spaces() *group.OrderedSpaces {
	state := o.n.Cluster.State()
	before := o.cached.Load()
	if before != nil && before.State == state {
		return before
	}
	s := &group.OrderedSpaces{State: state, Ids: map[space.ID]bool{}, Version: state.Version}
	for _, def := range state.Sinks {
		if o.sinks == nil || state.Level < space.LevelOrdered || !o.sinks.Ordered(def) {
			continue
		}
		s.Sinks = true
		for i := range state.Spaces {
			// The end of a claim may move an entry to the dead-letter space.
			dead, moves := state.SpaceByID(state.Spaces[i].DeadLetter)
			if def.Takes(state.Spaces[i].Name) || moves && def.Takes(dead.Name) {
				s.Ids[state.Spaces[i].ID] = true
			}
		}
	}
	if before != nil && before.Sinks == s.Sinks && maps.Equal(before.Ids, s.Ids) {
		s.Version = before.Version
	}
	o.cached.Store(s)
	return s
}

// askLeader sends a request to the leader of a group. local answers if that is this member.
func askLeader[T any](ctx context.Context, n *localNode, g GroupID, kind uint8, question *offerRequest, local func(context.Context) (T, error)) (T, error) {
	ctx, cancel := context.WithTimeout(access.With(ctx, nil), membership.CallTime)
	defer cancel()
	return router.Ask(ctx, n.router, g, rpc.Linearizable, func(ctx context.Context, svc Service) (answer T, err error) {
		remote, ok := svc.(*Remote)
		if !ok {
			return local(ctx)
		}
		b, err := json.Marshal(question)
		if err == nil {
			b, err = rpc.AskOrder(ctx, remote, kind, b)
		}
		if err == nil {
			err = rpc.Damaged(json.Unmarshal(b, &answer))
		}
		return answer, err
	})
}

// answer serves rpc.CallStamp and rpc.CallOffer.
func (o *commitOrder) answer(ctx context.Context, kind uint8, body []byte) ([]byte, error) {
	if kind == rpc.CallStamp {
		stamp, err := o.issue(ctx)
		if err != nil {
			return nil, err
		}
		return json.Marshal(stamp)
	}
	q := offerRequest{Request: &merge.Request{}}
	if err := json.Unmarshal(body, &q); err != nil || q.Request == nil {
		return nil, rpc.Malformed(errors.Join(err, errors.New("a request for an offer")))
	}
	offers, err := o.offer(ctx, &q, true)
	if err != nil {
		return nil, err
	}
	return json.Marshal(offers)
}

// Draw returns a stamp that the oracle issues after the call has begun.
func (o *commitOrder) Draw(ctx context.Context) (order.Stamp, error) {
	return askLeader(ctx, o.n, group.Coordinator, rpc.CallStamp, nil, o.issue)
}

// issue is the oracle. The quorum check keeps a deposed leader from issuing a stamp below those of its successor.
func (o *commitOrder) issue(ctx context.Context) (order.Stamp, error) {
	_, l, err := o.n.leading(group.Coordinator)
	if err != nil {
		return order.Stamp{}, err
	}
	return l.Issue(), l.ConfirmLead(ctx)
}

// offer reads the ends of a group's changelogs at one position of its log, and has the sinks offer what precedes them.
func (o *commitOrder) offer(ctx context.Context, q *offerRequest, confirm bool) ([]merge.Offer, error) {
	h, l, err := o.n.leading(q.Group)
	if err != nil || o.sinks == nil {
		return nil, err
	}
	var ends []merge.End
	err = h.Inspect(ctx, func() {
		for id, p := range h.FSM.All() {
			ends = append(ends, merge.End{Partition: id, Last: p.Changelog().Last(), Prepared: p.OldestPrepared(), Zero: p.Zero()})
		}
	})
	if err == nil && confirm {
		err = l.ConfirmLead(ctx)
	}
	if err != nil {
		return nil, err
	}
	return o.sinks.Offer(q.Request, ends), nil
}

// groups returns the groups that have partitions.
func (o *commitOrder) groups() []GroupID {
	return slices.Compact(slices.Sorted(slices.Values(o.n.Cluster.State().Table)))
}

// Hosting implements merge.Leaders.
func (o *commitOrder) Hosting() (hosts, remote bool) {
	_, _, err := o.n.leading(group.Coordinator)
	return err == nil, slices.ContainsFunc(o.n.Cluster.State().Table, func(g GroupID) bool { return g != group.Coordinator })
}

// Partitions implements merge.Leaders.
func (o *commitOrder) Partitions() int { return len(o.n.Cluster.State().Table) }

// Collect implements merge.Leaders. One group needs no quorum check, because any prefix of its log is in order.
func (o *commitOrder) Collect(ctx context.Context, q *merge.Request) (*merge.Reply, error) {
	h, l, err := o.n.leading(group.Coordinator)
	if err != nil {
		return nil, err
	}
	reply, groups := &merge.Reply{Stamp: l.Issue()}, o.groups()
	several := !slices.Equal(groups, []GroupID{group.Coordinator})
	offers, errs := make([][]merge.Offer, len(groups)), make([]error, len(groups))
	var wg sync.WaitGroup
	for i, g := range groups {
		question := &offerRequest{Group: g, Request: q}
		wg.Go(func() {
			offers[i], errs[i] = askLeader(ctx, o.n, g, rpc.CallOffer, question, func(ctx context.Context) ([]merge.Offer, error) {
				return o.offer(ctx, question, g != group.Coordinator)
			})
		})
	}
	wg.Wait()
	if err = errors.Join(errs...); err == nil && several {
		err = l.ConfirmLead(ctx)
	}
	if err == nil && h.serving() != l {
		err = h.NotLeader()
	}
	reply.Offers = slices.Concat(offers...)
	return reply, err
}
