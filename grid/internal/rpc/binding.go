package rpc

import (
	"context"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/space"
)

// ClusterBinding ties a client's connections to the cluster that its partition and space numbers
// come from. Requests carry no cluster identity, but a member never changes its cluster while a
// connection is open, so one check per connection is enough, with members of any release.
type ClusterBinding interface {
	// Generation grows whenever connections have to be verified again. An error is final.
	Generation() (uint64, error)
	// Verify returns nil if the member belongs to the cluster. It may block for several round trips.
	Verify(ctx context.Context, member *Remote) error
	// Unassigned reports whether the client may hold space numbers that the cluster has yet to
	// assign. Only then do requests need CheckSpace. It does not block.
	Unassigned() bool
	// CheckSpace returns nil if a number means to the cluster what it means to the client.
	CheckSpace(ctx context.Context, id space.ID) error
}

// verify checks a link's connection unless that was done in this generation. The caller holds
// k.lock.
func (l *Links) verify(ctx context.Context, k *memberLink) error {
	if l.Binding == nil {
		return nil
	}
	generation, err := l.Binding.Generation()
	if err != nil || k.verified == k.conn && k.generation == generation {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(l.mu.watching, cancel)() // Close does not wait for a member
	if err := l.Binding.Verify(ctx, NewRemote(k.conn)); err != nil {
		return err
	}
	k.verified, k.generation = k.conn, generation
	return nil
}

func (r *Remote) checksSpaces() bool { return r.binding != nil && r.binding.Unassigned() }

func (r *Remote) checkSpace(ctx context.Context, id space.ID) error {
	if !r.checksSpaces() {
		return nil
	}
	return r.binding.CheckSpace(ctx, id)
}

// checkSpaces checks the space of every item.
func checkSpaces[T any](ctx context.Context, r *Remote, items []T, spaceOf func(*T) space.ID) error {
	if !r.checksSpaces() {
		return nil
	}
	for i := range items {
		if err := r.binding.CheckSpace(ctx, spaceOf(&items[i])); err != nil {
			return err
		}
	}
	return nil
}

// submitChecked sends the commands whose spaces pass the check, and refuses the others.
func (r *Remote) submitChecked(ctx context.Context, g control.GroupID, subs []Submission) []Outcome {
	outs := make([]Outcome, len(subs))
	var passed []Submission
	var c space.Command
	for i := range subs {
		if outs[i].Err = space.DecodeCommand(&c, subs[i].Command); outs[i].Err == nil {
			outs[i].Err = checkSpaces(ctx, r, c.Ops, func(o *space.Op) space.ID { return o.Space })
		}
		if outs[i].Err == nil {
			passed = append(passed, subs[i])
		}
	}
	if len(passed) == 0 {
		return outs
	}
	answers := r.submit(ctx, g, passed)
	for i := range outs {
		if outs[i].Err == nil {
			outs[i], answers = answers[0], answers[1:]
		}
	}
	return outs
}

// checkItem checks the spaces that an item of a stream is about. A stream may outlast the
// assignment of a number, so its items are checked and not its request.
func (r *Remote) checkItem(ctx context.Context, item *FollowItem) error {
	if err := r.checkSpace(ctx, item.Space); err != nil {
		return err
	}
	return checkSpaces(ctx, r, item.Changes, func(c *space.Change) space.ID { return c.Space })
}

func (r *Remote) checkControl(ctx context.Context, command control.Command) error {
	switch c := command.(type) {
	case *control.DropSpace:
		return r.checkSpace(ctx, c.Space)
	case *control.AlterSpace:
		return r.checkSpace(ctx, c.Space)
	default:
		return nil
	}
}
