package cluster

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/order"
)

// The leader of group 1 is a timestamp oracle. It stamps its own commands from a counter, and the leaders of other
// groups draw a stamp from it after a command has arrived and before they propose it. So a command that began after
// another one became visible has the higher stamp, whatever the members' clocks say.

// stampNeed is the kind of commit stamp that a command gets.
type stampNeed uint8

const (
	noStamp    stampNeed = iota
	anyStamp             // the leader's latest one, if it has one
	freshStamp           // one that is drawn after the command has arrived
)

// orderedSpaces are the spaces that ordered sinks get, as of one control state.
type orderedSpaces struct {
	state *State
	sinks bool // there is such a sink
	ids   map[space.ID]bool
}

// has reports whether a space is ordered. One that this member has not heard of yet may be.
func (s *orderedSpaces) has(id space.ID) bool {
	return s.sinks && (s.ids[id] || id > s.state.LastSpace)
}

// need returns the stamp that an encoded command needs. c is scratch space.
func (s *orderedSpaces) need(sub *Submission, c *space.Command) stampNeed {
	if sub.Partition == groupItself || space.DecodeCommand(c, sub.Command) != nil || len(c.Ops) == 0 {
		return noStamp
	}
	switch first := &c.Ops[0]; {
	case first.Code == space.OpTick, first.Code == space.OpEvict, first.Code == space.OpDefine, first.Code == space.OpDrop:
		return anyStamp
	case first.Code >= space.OpEpoch && first.Code != space.OpMerge:
		return noStamp
	case first.Flags&space.FlagCommit == 0:
	case first.Code == space.OpFinish, first.Code == space.OpPrepare && len(c.Parts) == 0 && len(first.Value) > 0:
		return freshStamp // of a two-phase commit, whose other parts are not known here
	}
	for i := range c.Ops {
		if o := &c.Ops[i]; o.Space != 0 && s.has(o.Space) && changesForClient(o) {
			return freshStamp
		}
	}
	return noStamp
}

// changesForClient reports whether an operation may make a change that does not come from a reader's table.
func changesForClient(o *space.Op) bool {
	switch o.Code {
	case space.OpRead, space.OpReadMatch, space.OpCheck, space.OpCheckMatch, space.OpCheckValue,
		space.OpPutRow, space.OpDeleteRow, space.OpSweepRows, space.OpLoadRow:
		return false
	default:
		return true
	}
}

// stamper is the state of one leadership's commit stamps.
type stamper struct {
	// mu guards latest, and is held until the stamped commands are queued, so that stamps rise in log order.
	mu     sync.Mutex
	latest order.Stamp

	// drawing admits one request to the oracle at a time. begun counts those requests, and answered, which drawing
	// guards, is the number of the last one that has succeeded.
	drawing  chan struct{}
	begun    atomic.Uint64
	answered uint64
}

// nextLocked returns the stamp for a command of a group, or zero if none has been drawn yet.
func (l *leadership) nextLocked(g GroupID) order.Stamp {
	switch s := &l.stamps.latest; {
	case g == coordinatingGroup:
		s.Term, s.Count = l.term, s.Count+1
	case !s.IsZero():
		s.Sub++
	}
	return l.stamps.latest
}

// issue returns a new stamp of the oracle. The caller must confirm the leadership afterwards.
func (l *leadership) issue() order.Stamp {
	l.stamps.mu.Lock()
	defer l.stamps.mu.Unlock()
	return l.nextLocked(coordinatingGroup)
}

// refresh makes latest a stamp that was issued after the call began. Concurrent callers share a request.
func (s *stamper) refresh(ctx context.Context, draw func(context.Context) (order.Stamp, error)) error {
	before := s.begun.Load()
	select {
	case s.drawing <- struct{}{}:
		defer func() { <-s.drawing }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	if s.answered > before {
		return nil
	}
	number := s.begun.Add(1)
	stamp, err := draw(ctx)
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.latest, s.answered = stamp, number
	return nil
}

// stampNeeds returns the stamp that each command needs, or nil if none needs any. If one needs a fresh stamp, it waits
// until the leadership has one.
func (h *raftGroup) stampNeeds(ctx context.Context, l *leadership, subs []Submission) (needs []stampNeed, err error) {
	spaces := h.order.spaces()
	if !spaces.sinks {
		return nil, nil
	}
	var c space.Command
	most := noStamp
	needs = make([]stampNeed, len(subs))
	for i := range subs {
		needs[i] = spaces.need(&subs[i], &c)
		most = max(most, needs[i])
	}
	switch {
	case most == noStamp:
		return nil, nil
	case most == freshStamp && h.id != coordinatingGroup:
		if err := l.stamps.refresh(ctx, h.order.draw); err != nil {
			return nil, fmt.Errorf("%w: no commit stamp from the leader of group %d: %w", ErrUnavailable, coordinatingGroup, rpc.WithoutDoubt(err))
		}
	}
	return needs, nil
}
