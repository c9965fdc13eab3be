package group

import (
	"context"
	"fmt"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/order"
)

// The leader of group 1 is a timestamp oracle. It stamps its own commands from a counter, and the leaders of other
// groups draw a stamp from it after a command has arrived and before they propose it. So a command that began after
// another one became visible has the higher stamp, whatever the members' clocks say.

// Coordinator is the group whose leader issues the commit stamps and makes all cuts.
const Coordinator control.GroupID = 1

// Oracle is a member's way to the commit stamps.
type Oracle interface {
	// Spaces returns the spaces whose commands get stamps. It does not block.
	Spaces() *OrderedSpaces
	// Draw returns a stamp that is issued after the call has begun.
	Draw(ctx context.Context) (order.Stamp, error)
}

// stampNeed is the kind of commit stamp that a command gets.
type stampNeed uint8

const (
	noStamp    stampNeed = iota
	anyStamp             // the leader's latest one, if it has one
	freshStamp           // one that is drawn after the command has arrived
)

// OrderedSpaces are the spaces that ordered sinks get, as of one control state.
type OrderedSpaces struct {
	State *control.State
	Sinks bool // there is such a sink
	Ids   map[space.ID]bool
	// Version is that of a control state since which Sinks and Ids have been the same.
	Version uint64
}

// Has reports whether a space is ordered. One that this member has not heard of yet may be.
func (s *OrderedSpaces) Has(id space.ID) bool {
	return s.Sinks && (s.Ids[id] || id > s.State.LastSpace)
}

// need returns the stamp that the operations of a command need.
func (s *OrderedSpaces) need(c *space.Command) stampNeed {
	switch first := &c.Ops[0]; {
	case first.Code == space.OpEvict && s.Has(first.Space):
		return freshStamp
	case first.Code == space.OpTick, first.Code == space.OpEvict, first.Code == space.OpDefine, first.Code == space.OpDrop:
		return anyStamp
	case first.Code >= space.OpEpoch && first.Code != space.OpMerge:
		return noStamp
	case first.Flags&space.FlagCommit == 0:
	case first.Code == space.OpFinish, first.Code == space.OpPrepare && (first.Flags&space.FlagConfirm != 0 || len(c.Parts) == 0 && len(first.Value) > 0):
		return freshStamp // of a two-phase commit, whose other parts are not known here
	}
	for i := range c.Ops {
		if o := &c.Ops[i]; o.Space != 0 && s.Has(o.Space) && changesForClient(o) {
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
func (l *Leadership) nextLocked(g control.GroupID) order.Stamp {
	switch s := &l.stamps.latest; {
	case g == Coordinator:
		s.Term, s.Count = l.Term, s.Count+1
	case !s.IsZero():
		s.Sub++
	}
	return l.stamps.latest
}

// Issue returns a new stamp of the oracle. The caller must confirm the leadership afterwards.
func (l *Leadership) Issue() order.Stamp {
	l.stamps.mu.Lock()
	defer l.stamps.mu.Unlock()
	return l.nextLocked(Coordinator)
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

// Stamps says which commands of a proposal get a commit stamp.
type Stamps struct {
	needs []stampNeed // nil without an ordered sink
	// at is the time of the commands. It precedes the draw, so a lease that they end had ended before their stamp was issued.
	at time.Time
	// calm is for how long after at nothing ends in the ordered spaces of the partitions whose commands need no stamp.
	calm time.Duration
}

// DrawStamps finds the commands that need a commit stamp. If one needs a fresh stamp, it waits until the leadership has
// one. The stamps are assigned when the commands are queued, so that they rise in log order.
func (l *Leadership) DrawStamps(ctx context.Context, subs []rpc.Submission) (Stamps, error) {
	spaces := l.of.Order.Spaces()
	if !spaces.Sinks {
		return Stamps{}, nil
	}
	c := decodedCommands.Get().(*space.Command)
	defer releaseDecoded(c)
	s := Stamps{needs: make([]stampNeed, len(subs)), at: time.Now(), calm: math.MaxInt64}
	for i := range subs {
		if subs[i].Partition == Itself || space.DecodeCommand(c, subs[i].Command) != nil || len(c.Ops) == 0 {
			continue
		}
		if s.needs[i] = spaces.need(c); s.needs[i] == freshStamp {
			continue
		}
		left := l.calmIn(spaces, subs[i].Partition, s.at)
		for _, part := range c.Parts {
			left = min(left, l.calmIn(spaces, part.Partition, s.at))
		}
		if left <= 0 {
			s.needs[i] = freshStamp
		} else {
			s.calm = min(s.calm, left)
		}
	}
	if l.of.ID != Coordinator && slices.Contains(s.needs, freshStamp) {
		if err := l.stamps.refresh(ctx, l.of.Order.Draw); err != nil {
			return Stamps{}, fmt.Errorf("%w: no commit stamp from the leader of group %d: %w", rpc.ErrUnavailable, Coordinator, rpc.WithoutDoubt(err))
		}
	}
	return s, nil
}

// decodedCommands pools the commands that DrawStamps decodes into, because an operation has about 250 bytes.
var decodedCommands = sync.Pool{New: func() any { return new(space.Command) }}

func releaseDecoded(c *space.Command) {
	if cap(c.Ops) <= PrefetchOps {
		clear(c.Ops[:cap(c.Ops)])
		decodedCommands.Put(c)
	}
}

// calmIn returns for how long after now nothing ends in the ordered spaces of a partition.
func (l *Leadership) calmIn(spaces *OrderedSpaces, id space.PartitionID, now time.Time) time.Duration {
	if p := l.of.FSM.Partition(id); p != nil {
		if left, ok := p.untilOrderedDeadline(spaces, l.At(id, now)); ok {
			return left
		}
	}
	return math.MaxInt64
}

// overtaken reports whether a deadline has passed since the stamps were drawn. A later command may then be in the log already,
// and have left expired entries for these to remove, so all of them get at least its stamp.
func (s *Stamps) overtaken() bool { return s.calm != math.MaxInt64 && time.Since(s.at) >= s.calm }
