package guard

import (
	"cmp"
	"context"

	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/service/snapshot"
)

// askSnapshot carries out a request about a snapshot.
type askSnapshot func(*snapshot.Request) (*snapshot.Reply, error)

// Snapshot implements rpc.Snapshotter.
func (s *service) Snapshot(ctx context.Context, q *snapshot.Request) (*snapshot.Reply, error) {
	inner, ok := s.inner.(rpc.Snapshotter)
	if !ok {
		return nil, s.has(membersOnly, "snapshot")
	}
	return s.snapshot(ctx, q, func(q *snapshot.Request) (*snapshot.Reply, error) { return inner.Snapshot(ctx, q) })
}

// Snapshot passes a request to ask if the user of the context may make it.
func (g *Guard) Snapshot(ctx context.Context, q *snapshot.Request, ask func(*snapshot.Request) (*snapshot.Reply, error)) (*snapshot.Reply, error) {
	if c, isUser := g.callerOf(ctx); isUser {
		return c.snapshot(ctx, q, ask)
	}
	return ask(q)
}

// snapshot checks rights when a snapshot is read, not when it is taken. A ticket grants nothing by
// itself, and a right that is revoked ends a reader at its next page.
func (c caller) snapshot(ctx context.Context, q *snapshot.Request, ask askSnapshot) (*snapshot.Reply, error) {
	err := c.Ended()
	switch q.Op {
	case snapshot.OpRenew, snapshot.OpRelease, snapshot.OpProbe:
	case snapshot.OpTake: // it pauses writers, so it is only for users who could read something
		if !c.readsSomething() {
			err = cmp.Or(err, c.Check(access.Need{Right: access.Read, Name: "*"}))
		}
	case snapshot.OpDescribe:
		for _, id := range q.Spaces {
			err = cmp.Or(err, c.whole(ctx, access.Read, id))
		}
	case snapshot.OpGet, snapshot.OpElements:
		return c.getFromSnapshot(ctx, q, ask)
	case snapshot.OpClaims:
		err = cmp.Or(err, c.whole(ctx, access.Read, q.Space))
	case snapshot.OpScan:
		return c.scanSnapshot(ctx, q, ask)
	default:
		err = c.has(membersOnly, "request of a member")
	}
	if err != nil {
		return nil, err
	}
	return ask(q)
}

func (c caller) readsSomething() bool {
	for _, r := range c.Pass().Rules {
		if r.Right.IsLevel() {
			return true
		}
	}
	return false
}

func (c caller) getFromSnapshot(ctx context.Context, q *snapshot.Request, ask askSnapshot) (*snapshot.Reply, error) {
	if err := c.mayGet(ctx, q.Keys); err != nil {
		return nil, err
	}
	r, err := ask(q)
	check := c.checker()
	for i := 0; err == nil && i < min(len(r.Found), len(q.Keys)); i++ {
		err = check.Found(q.Keys[i].Space, q.Keys[i].Key, r.Found[i].Value)
	}
	if err != nil {
		return nil, err
	}
	return r, nil
}

func (c caller) mayGet(ctx context.Context, keys []snapshot.Key) error {
	for _, k := range keys {
		if err := c.meet(ctx, k.Space); err != nil {
			return err
		}
	}
	check := c.checker()
	for _, k := range keys {
		if err := check.Lookup(k.Space, k.Key); err != nil {
			return err
		}
	}
	return c.Ended()
}

// scanSnapshot is match for a snapshot. For a caller who may read only some keys, a page ends at an
// entry that the caller sees, or at the end of a partition's entries.
func (c caller) scanSnapshot(ctx context.Context, q *snapshot.Request, ask askSnapshot) (*snapshot.Reply, error) {
	picks, err := c.sieve(ctx, q.Space, q.Template, q.Predicate)
	if err == nil && q.Spec != nil {
		picks, err = nil, c.whole(ctx, access.Read, q.Space)
	}
	switch {
	case err != nil:
		return nil, err
	case picks == nil || len(q.Partitions) == 0:
		return ask(q)
	}
	all := *q
	all.Partitions, all.Template, all.Predicate, all.Limit = q.Partitions[:1], nil, nil, 0
	for {
		r, err := ask(&all)
		if err != nil || r.Lost != "" {
			return r, err
		}
		var found page
		for i := range r.Entries {
			if e := &r.Entries[i]; picks(e) && found.add(e, cmp.Or(max(q.Limit, 0), snapshot.MaxPage)) {
				return &snapshot.Reply{Entries: found.entries, Next: all.From.After(e)}, nil
			}
		}
		if r.Done > 0 {
			return &snapshot.Reply{Entries: found.entries, Done: 1}, nil
		}
		if n := len(found.entries); n > 0 {
			return &snapshot.Reply{Entries: found.entries, Next: all.From.After(&found.entries[n-1])}, nil
		}
		all.From = r.Next
	}
}
