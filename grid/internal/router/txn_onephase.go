package router

import (
	"context"
	"errors"
	"slices"

	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
)

// commitInGroup commits parts whose partitions share a raft group with one command: see space.ApplyOnePhase. If done
// is false, nothing has taken effect or ever will, and two-phase commit must take over: the partitions are in several
// groups, one is moving, or the parts are too large for one command.
func (t *Coordinator) commitInGroup(ctx context.Context, parts []*TxnPart) (done bool, err error) {
	if !t.r.shareGroup(parts) {
		return false, nil
	}
	id, home := t.newID(ctx), t.r.session(parts[0].Partition)
	settled := home.takeCommitted()
	c := onePhaseCall(space.Op{Code: space.OpPrepare, Flags: space.FlagCommit, Txn: id, Value: space.AppendSettled(nil, settled)}, parts)
	t.r.Do(ctx, []*Call{c})
	if err = Failure(c); err == nil {
		home.addCommitted(id)
	} else {
		home.addCommitted(settled...) // the command may not have reached the partition
	}
	if errors.Is(err, rpc.ErrIndeterminate) {
		ref := TxnRef{ID: id, Home: c.Partition, Until: c.id.deadline, Histories: []space.History{c.id.history}}
		for _, p := range parts {
			ref.Partitions = append(ref.Partitions, p.Partition)
		}
		return true, &TxnUnknownError{ref, err}
	}
	return onePhaseResult(c, parts)
}

// onePhaseResult gives the parts of a one-phase commit their results, unless its outcome is unknown. If done is false,
// the command has had no effect, and the parts need a command each.
func onePhaseResult(c *Call, parts []*TxnPart) (done bool, err error) {
	switch err = Failure(c); {
	case errors.Is(c.Err, space.ErrTooLarge), errors.Is(err, errUnprepared):
		return false, nil
	case c.Err == nil && len(c.Reply.Results) == len(c.Ops):
		results := c.Reply.Results[1:]
		for _, p := range parts {
			p.Results, results = results[:len(p.Ops):len(p.Ops)], results[len(p.Ops):]
		}
	case c.Err == nil && c.Reply.Code == space.CodeAborted: // the leader has turned an earlier attempt down
		return true, ErrTxnTooSlow
	}
	return true, err
}

// shareGroup reports whether parts can commit in one phase, as far as the router knows.
func (r *Router) shareGroup(parts []*TxnPart) bool {
	s := r.State()
	return s.Level >= space.LevelOnePhase && !slices.ContainsFunc(parts, func(p *TxnPart) bool {
		return len(p.Ops) == 0 || int(p.Partition) >= len(s.Table) || s.Table[p.Partition] != s.Table[parts[0].Partition]
	})
}

// onePhaseCall returns the call that has first, and then the operations of all parts.
func onePhaseCall(first space.Op, parts []*TxnPart) *Call {
	ops := 1
	for _, p := range parts {
		ops += len(p.Ops)
	}
	c := &Call{Partition: parts[0].Partition, Ops: append(make([]space.Op, 0, ops), first), Once: true, others: make([]space.Part, 0, len(parts)-1)}
	for i, p := range parts {
		if i > 0 {
			c.others = append(c.others, space.Part{Partition: p.Partition, Start: len(c.Ops)})
		}
		c.Ops = append(c.Ops, p.Ops...)
	}
	return c
}

// addCommitted notes one-phase commits whose caller knows the outcome. There are about as many as were ever in
// flight at once, because each further commit takes some along.
func (s *session) addCommitted(ids ...space.TxnID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.committed = append(s.mu.committed, ids...)
}

// takeCommitted removes as many of those as one command may settle, and returns them.
func (s *session) takeCommitted() []space.TxnID {
	s.mu.Lock()
	defer s.mu.Unlock()
	left := max(0, len(s.mu.committed)-space.MaxSettled)
	taken := slices.Clone(s.mu.committed[left:])
	s.mu.committed = s.mu.committed[:left]
	return taken
}
