package guard

import (
	"cmp"
	"context"
	"slices"

	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/access"
)

// view is what one watch sees. That is fixed when it begins, so that snapshot and changes fit
// together; the watch ends when its caller may no longer read all of it.
type view struct {
	caller
	rules access.Rules
	names map[space.ID]string // also of spaces that have been dropped since; "": not known
}

func (c caller) follow(ctx context.Context, req rpc.FollowRequest, send func(rpc.FollowItem) error,
	follow func(context.Context, rpc.FollowRequest, func(rpc.FollowItem) error) error,
) error {
	v, err := c.viewOf(ctx, req.Space)
	if err != nil {
		return err
	}
	allowed, stop := c.While(ctx, v.holds)
	defer stop()
	err = follow(allowed, req, func(it rpc.FollowItem) error {
		if err := cmp.Or(v.narrow(allowed, &it), context.Cause(allowed)); err != nil {
			return err
		}
		if it.Kind == rpc.FollowEntries && len(it.Entries)+len(it.Changes) == 0 {
			return nil
		}
		return send(it)
	})
	return cmp.Or(withdrawn(ctx, allowed), err)
}

// withdrawn returns why a context of Who.While has ended while its parent goes on, or nil.
func withdrawn(parent, allowed context.Context) error {
	if cause := context.Cause(allowed); cause != nil && parent.Err() == nil {
		return cause
	}
	return nil
}

// viewOf returns the view of one space, or of all if id is 0.
func (c caller) viewOf(ctx context.Context, id space.ID) (*view, error) {
	if err := cmp.Or(c.Ended(), c.meet(ctx, id)); err != nil {
		return nil, err
	}
	v := &view{caller: c, names: map[space.ID]string{}}
	for _, def := range c.g.State().Spaces {
		v.names[def.ID] = def.Name
	}
	if id != 0 {
		if _, err := c.sieve(ctx, id, nil, nil); err != nil {
			return nil, err
		}
	}
	rules := c.Pass().Rules
	readsAnswers := rules.Allow(access.Need{Right: access.Read, Name: access.AnswerSpace, Some: true})
	if readsAnswers && (id == 0 || v.names[id] == access.AnswerSpace) {
		v.rules = append(v.rules, access.Rule{Right: access.Grant}) // that space takes it too
	}
	for _, r := range rules {
		if r.Right.IsLevel() && (id == 0 || r.Names(v.names[id])) && (readsAnswers || r.Name != access.AnswerSpace) {
			v.rules = append(v.rules, access.Rule{Right: access.Read, Name: cmp.Or(v.names[id], r.Name), Prefix: r.Prefix})
		}
	}
	return v, nil
}

func (v *view) holds() error {
	for _, r := range v.rules {
		need := access.Need{Right: r.Right, Name: r.Name}
		if r.Prefix != "" {
			need.Key = []byte(r.Prefix)
		}
		if err := v.Check(need); err != nil {
			return err
		}
	}
	return v.Ended()
}

// narrow takes out of an item what is not to be seen. The slices that it came with stay as they are.
func (v *view) narrow(ctx context.Context, it *rpc.FollowItem) (failed error) {
	hidden := func(id space.ID, key []byte, definition bool) bool {
		if _, known := v.names[id]; !known && failed == nil {
			failed = v.learn(ctx, id)
		}
		name := v.names[id]
		return name == "" || !v.rules.Allow(access.Need{Right: access.Read, Name: name, Key: key, Some: definition})
	}
	it.Entries = slices.DeleteFunc(slices.Clone(it.Entries), func(e space.Entry) bool { return hidden(it.Space, e.Key, false) })
	it.Changes = slices.DeleteFunc(slices.Clone(it.Changes), func(c space.Change) bool {
		if c.Op == space.Defined {
			if def, err := space.DecodeDefinition(c.Value); err == nil {
				v.names[c.Space] = def.Name
			}
		}
		return hidden(c.Space, c.Key, c.Op == space.Defined || c.Op == space.Dropped)
	})
	for i := range it.Changes {
		it.Changes[i].Txn = space.TxnID{} // it names a session, with which one could act as its owner
	}
	return failed
}

func (v *view) learn(ctx context.Context, id space.ID) error {
	if err := v.meet(ctx, id); err != nil {
		return err
	}
	v.names[id] = ""
	if def, ok := v.g.State().SpaceByID(id); ok {
		v.names[id] = def.Name
	}
	return nil
}
