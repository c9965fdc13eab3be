package control

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/spacegrid/spacegrid/grid/space"
)

// Control is the state machine of the control group: admission, incarnations,
// definitions, groups and the partition table. It starts no goroutine and reads
// no clock; the state after a command depends on the state before and on the
// command alone.
//
// Apply and Restore have one caller at a time. State may be called beside them
// from anywhere.
type Control struct {
	state  atomic.Pointer[State]
	unread error // why a command could not be read; belongs to who calls Apply
}

// NewControl returns the state machine of a cluster that is not formed yet.
func NewControl() *Control {
	c := &Control{}
	c.state.Store(&State{})
	return c
}

// State returns the newest state. It never blocks and the result never changes.
func (c *Control) State() *State { return c.state.Load() }

// Apply carries out one encoded command and returns the encoded [Reply]. It
// keeps no reference to cmd. Bytes that are no command are refused with [CodeInvalid] and
// change nothing; see Unread.
func (c *Control) Apply(cmd []byte) []byte {
	old := c.state.Load()
	command, err := DecodeCommand(cmd)
	if raise, ok := command.(*RaiseLevel); ok && raise.Level > space.NewestLevel {
		err = tooNew(raise.Level)
	}
	if err != nil {
		if old.Level >= space.LevelFields || errors.Is(err, ErrTooNew) {
			c.unread = err
		}
		return EncodeReply(Reply{Code: CodeInvalid, Version: old.Version, Detail: err.Error()})
	}
	next, reply := old.after(command)
	if next != nil {
		c.state.Store(next)
	}
	return EncodeReply(reply)
}

// Unread says why a command that was agreed on could not be read, nil if none was. From
// space.LevelFields on nothing is proposed that a member's program does not know: whoever
// meets it is of an earlier release than the others, and must not go on. Before, anything
// could be proposed, and every program refused it. Only the caller of Apply may call it.
func (c *Control) Unread() error { return c.unread }

// after returns the state that follows a command, or nil when the command
// changes nothing, and the reply to it. It leaves s as it is.
func (s *State) after(command Command) (*State, Reply) {
	if _, forming := command.(*Form); !forming && !s.Formed() {
		return nil, Reply{Code: CodeNotFormed, Version: s.Version}
	}
	if reply := s.allows(command); reply.Code != OK {
		return nil, reply
	}
	d := &draft{State: *s}
	reply := command.apply(d)
	if reply.Code == OK && d.changed {
		if refusal := cmp.Or(d.linkConstraints(s, command), d.checkWideBytes(s, command)); refusal.Code != OK {
			reply = refusal
		}
	}
	if reply.Code != OK || !d.changed {
		reply.Version = s.Version
		return nil, reply
	}
	d.tidyScale()
	d.tidyPlan()
	d.tidyExclusions()
	d.Version++
	if d.routed {
		d.TableVersion = d.Version
	}
	reply.Version = d.Version
	return &d.State, reply
}

// allows refuses what the level of the cluster does not have yet.
func (s *State) allows(command Command) Reply {
	if reply := s.allowsEviction(command); reply.Code != OK {
		return reply
	}
	if _, ok := command.(*SetAccess); ok && s.Level < space.LevelManaged {
		return Reply{Code: CodeLevel, Version: s.Version, Detail: fmt.Sprintf("there are users from level %d on, and the grid is at %d", space.LevelManaged, s.Level)}
	}
	if command.kind().scales() && s.Level < space.LevelManaged {
		reply := refuse(CodeLevel, "this needs level %d, and the grid is at %d", space.LevelManaged, s.Level)
		reply.Version = s.Version
		return reply
	}
	if command.kind() == kindSetDiverged && s.Level < space.LevelAtomic {
		return Reply{Code: CodeLevel, Version: s.Version, Detail: fmt.Sprintf("this needs level %d, and the grid is at %d", space.LevelAtomic, s.Level)}
	}
	if c, ok := command.(*AlterSpace); ok && c.needsStructures() && s.Level < space.LevelStructures {
		return Reply{Code: CodeLevel, Version: s.Version, Detail: fmt.Sprintf("this needs level %d, and the grid is at %d", space.LevelStructures, s.Level)}
	}
	if c, ok := command.(*AlterSpace); ok && (&space.Definition{Fields: c.AddFields}).Level() > s.Level {
		return Reply{Code: CodeLevel, Version: s.Version, Detail: fieldsNeedLevel(c.AddFields, s.Level)}
	}
	if c, ok := command.(*AlterSpace); ok && c.altersDistribution() && s.Level < space.LevelOrigins {
		return Reply{Code: CodeLevel, Version: s.Version, Detail: fmt.Sprintf("this needs level %d, and the grid is at %d", space.LevelOrigins, s.Level)}
	}
	if k := command.kind(); (k == kindClaimHost || k == kindReleaseHost) && s.Level < space.LevelOrigins {
		return Reply{Code: CodeLevel, Version: s.Version, Detail: fmt.Sprintf("connectors need level %d, and the grid is at %d", space.LevelOrigins, s.Level)}
	}
	if c, ok := command.(*CreateSpace); ok && c.Definition.Level() > s.Level {
		reply := refuse(CodeLevel, "the settings of space %q need level %d, and the grid is at %d", c.Definition.Name, c.Definition.Level(), s.Level)
		reply.Version = s.Version
		return reply
	}
	if reply := s.protectsReaders(command); reply.Code != OK {
		reply.Version = s.Version
		return reply
	}
	return cmp.Or(s.allowsPolicy(command), s.allowsFewest(command), s.allowsTarget(command), s.allowsExclusion(command), s.allowsLimits(command), s.allowsConstraints(command),
		s.allowsWide(command))
}

// Proposable refuses an encoded command that a member might not be able to read: nothing of
// the kind is to be agreed on.
func Proposable(s *State, body []byte) Reply {
	command, err := DecodeCommand(body)
	if err != nil {
		return Reply{Code: CodeInvalid, Version: s.Version, Detail: err.Error()}
	}
	return s.allows(command)
}

// draft is a state in the making. Its slices still belong to the state before;
// whoever changes one replaces it first.
type draft struct {
	State
	changed bool
	routed  bool // the change concerns the routing table
}

func (d *draft) setMember(i int, m Member) {
	d.Members = slices.Clone(d.Members)
	d.Members[i] = m
	d.changed = true
}

func (d *draft) setGroup(g Group) {
	g.Version++
	d.Groups = slices.Clone(d.Groups)
	d.Groups[g.ID-1] = g
	d.changed, d.routed = true, true
}

func refuse(code Code, format string, args ...any) Reply {
	return Reply{Code: code, Detail: fmt.Sprintf(format, args...)}
}
