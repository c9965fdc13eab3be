package guard

import (
	"cmp"
	"context"
	"fmt"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/router"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/aggregate"
	"github.com/spacegrid/spacegrid/internal/network/access"
)

// The methods in this file are those of router.Router, for whoever the context names.

func (g *Guard) callerOf(ctx context.Context) (c caller, isUser bool) {
	c = caller{access.From(ctx), g}
	return c, c.Who != nil
}

// while runs what may be repeated for seconds, or wait, for as long as check passes. It returns
// why it has not begun, or why it was cut short.
func (c caller) while(ctx context.Context, check func() error, run func(context.Context)) (refused, cut error) {
	allowed, stop := c.While(ctx, check)
	defer stop()
	if allowed.Err() != nil {
		return cmp.Or(withdrawn(ctx, allowed), fmt.Errorf("%w: %w", rpc.ErrUnavailable, context.Cause(allowed))), nil
	}
	run(allowed)
	return nil, withdrawn(ctx, allowed)
}

// all returns a check of the operations of several commands.
func (c caller) all(commands ...[]space.Op) func() error {
	return c.each((*access.Checker).Ops, commands)
}

func (c caller) each(permit func(*access.Checker, []space.Op) error, commands [][]space.Op) func() error {
	return func() error {
		check := c.checker()
		for _, ops := range commands {
			if err := permit(&check, ops); err != nil {
				return err
			}
		}
		return nil
	}
}

// State is for routing: whoever shows a part of it checks the right to that.
func (g *Guard) State() *control.State { return g.router.State() }

// Groups takes no right.
func (g *Guard) Groups() [][]space.PartitionID { return g.router.Groups() }

// Ready takes no right.
func (g *Guard) Ready(ctx context.Context) error { return g.router.Ready(ctx) }

// Agree takes no right.
func (g *Guard) Agree(ctx context.Context) error { return g.router.Agree(ctx) }

// Refresh takes no right.
func (g *Guard) Refresh(ctx context.Context) error { return g.router.Refresh(ctx) }

// Clock takes no right.
func (g *Guard) Clock(ctx context.Context, p space.PartitionID) (space.Time, error) {
	return g.router.Clock(ctx, p)
}

// Do refuses all calls if it refuses one operation.
func (g *Guard) Do(ctx context.Context, calls []*router.Call) {
	c, isUser := g.callerOf(ctx)
	if !isUser {
		g.router.Do(ctx, calls)
		return
	}
	commands := make([][]space.Op, len(calls))
	for i, call := range calls {
		commands[i] = call.Ops
	}
	refused, _ := c.while(ctx, c.all(commands...), func(ctx context.Context) { g.router.Do(ctx, calls) })
	check := c.checker()
	for _, call := range calls {
		if refused != nil {
			call.Err = refused
		} else if isLockRequest(call.Ops) {
			check.WithholdHolders(call.Ops, &call.Reply)
		}
	}
}

func isLockRequest(ops []space.Op) bool { return len(ops) > 0 && ops[0].Code == space.OpLock }

// Wait ends when the right does. What was granted until then is handed over.
func (g *Guard) Wait(ctx context.Context, call *router.Call) {
	call.Reply, call.Err = g.wait(ctx, call.Ops, func(ctx context.Context) (space.Reply, error) {
		g.router.Wait(ctx, call)
		return call.Reply, call.Err
	})
}

// WaitAny is guarded as Wait is.
func (g *Guard) WaitAny(ctx context.Context, o space.Op) (space.Reply, error) {
	return g.wait(ctx, []space.Op{o}, func(ctx context.Context) (space.Reply, error) { return g.router.WaitAny(ctx, o) })
}

func (g *Guard) wait(ctx context.Context, ops []space.Op, wait func(context.Context) (space.Reply, error)) (reply space.Reply, err error) {
	c, isUser := g.callerOf(ctx)
	if !isUser {
		return wait(ctx)
	}
	refused, cut := c.while(ctx, c.all(ops), func(ctx context.Context) { reply, err = wait(ctx) })
	if err == nil && reply.Err() != nil {
		err = cut
	}
	return reply, cmp.Or(refused, err)
}

// Transact checks all parts before any is prepared.
func (g *Guard) Transact(ctx context.Context, parts []*router.TxnPart) (err error) {
	c, isUser := g.callerOf(ctx)
	if !isUser {
		return g.router.Transact(ctx, parts)
	}
	commands := make([][]space.Op, len(parts))
	for i, p := range parts {
		commands[i] = p.Ops
	}
	refused, _ := c.while(ctx, c.each((*access.Checker).Commit, commands), func(ctx context.Context) { err = g.router.Transact(ctx, parts) })
	return cmp.Or(refused, err)
}

// TxnStatus is for any user who has the reference.
func (g *Guard) TxnStatus(ctx context.Context, ref router.TxnRef) (bool, error) {
	if err := access.From(ctx).Ended(); err != nil {
		return false, err
	}
	return g.router.TxnStatus(ctx, ref)
}

// Read refuses all lookups if it refuses one.
func (g *Guard) Read(ctx context.Context, level rpc.Level, lookups []*router.Lookup) {
	c, isUser := g.callerOf(ctx)
	if !isUser {
		g.router.Read(ctx, level, lookups)
		return
	}
	check := c.checker()
	for _, l := range lookups {
		if err := check.Lookup(l.Space, l.Key); err != nil {
			for _, l := range lookups {
				l.Err = err
			}
			return
		}
	}
	g.router.Read(ctx, level, lookups)
	for _, l := range lookups {
		if err := check.Found(l.Space, l.Key, l.Found.Entry.Value); err != nil {
			l.Found, l.Err = rpc.Found{}, err
		}
	}
}

// ReadSettled takes the right to read the key.
func (g *Guard) ReadSettled(ctx context.Context, get rpc.Get) (rpc.Found, error) {
	c, isUser := g.callerOf(ctx)
	if !isUser {
		return g.router.ReadSettled(ctx, get)
	}
	check := c.checker()
	if err := check.Lookup(get.Space, get.Key); err != nil {
		return rpc.Found{}, err
	}
	found, err := g.router.ReadSettled(ctx, get)
	if refused := check.Found(get.Space, get.Key, found.Entry.Value); refused != nil {
		return rpc.Found{}, refused
	}
	return found, err
}

// Match finds only what the caller may read.
func (g *Guard) Match(ctx context.Context, level rpc.Level, q rpc.Match) (rpc.Matched, error) {
	ask := func(q rpc.Match) (rpc.Matched, error) { return g.router.Match(ctx, level, q) }
	if c, isUser := g.callerOf(ctx); isUser {
		return c.match(ctx, q, ask)
	}
	return ask(q)
}

// Browse finds only what the caller may read.
func (g *Guard) Browse(ctx context.Context, level rpc.Level, q rpc.Browse) (rpc.Browsed, error) {
	ask := func(q rpc.Browse) (rpc.Browsed, error) { return g.router.Browse(ctx, level, q) }
	if c, isUser := g.callerOf(ctx); isUser {
		return c.browse(ctx, q, ask)
	}
	return ask(q)
}

// Aggregate takes the right to read the whole space.
func (g *Guard) Aggregate(ctx context.Context, level rpc.Level, q rpc.Aggregate) (*aggregate.Partial, error) {
	if c, isUser := g.callerOf(ctx); isUser {
		if err := c.whole(ctx, access.Read, q.Space); err != nil {
			return nil, err
		}
	}
	return g.router.Aggregate(ctx, level, q)
}

// Explain takes the right to read the whole space.
func (g *Guard) Explain(ctx context.Context, q rpc.Match) (rpc.Explained, error) {
	if c, isUser := g.callerOf(ctx); isUser {
		if err := c.whole(ctx, access.Read, q.Space); err != nil {
			return rpc.Explained{}, err
		}
	}
	return g.router.Explain(ctx, q)
}

// Follow sends only what the caller may read.
func (g *Guard) Follow(ctx context.Context, req rpc.FollowRequest, send func(rpc.FollowItem) error) error {
	if c, isUser := g.callerOf(ctx); isUser {
		return c.follow(ctx, req, send, g.router.Follow)
	}
	return g.router.Follow(ctx, req, send)
}

// Invoke is InvokeOnce without an id.
func (g *Guard) Invoke(ctx context.Context, unit, handler string, p space.PartitionID, key, body []byte) (space.Reply, error) {
	return g.InvokeOnce(ctx, "", unit, handler, p, key, body)
}

// InvokeOnce takes the right to call the unit. The handler runs as the program, whose code it is.
func (g *Guard) InvokeOnce(ctx context.Context, id, unit, handler string, p space.PartitionID, key, body []byte) (reply space.Reply, err error) {
	c, isUser := g.callerOf(ctx)
	if !isUser {
		return g.router.InvokeOnce(ctx, id, unit, handler, p, key, body)
	}
	refused, _ := c.while(ctx, func() error { return c.mayCall(unit, body) }, func(ctx context.Context) {
		reply, err = g.router.InvokeOnce(access.With(ctx, nil), c.requestID(unit, id), unit, handler, p, key, body)
	})
	return reply, cmp.Or(refused, err)
}

// Control takes what the table says of the command.
func (g *Guard) Control(ctx context.Context, cmd control.Command) (control.Reply, error) {
	if c, isUser := g.callerOf(ctx); isUser {
		return c.control(ctx, cmd, g.router.Control)
	}
	return g.router.Control(ctx, cmd)
}

// Member returns a service that is guarded for the caller.
func (g *Guard) Member(ctx context.Context, id control.MemberID) (rpc.Service, error) {
	svc, err := g.router.Member(ctx, id)
	if who := access.From(ctx); who != nil && err == nil {
		svc = g.Service(who, svc)
	}
	return svc, err
}
