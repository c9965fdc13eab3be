package control

import (
	"cmp"

	"github.com/spacegrid/spacegrid/grid/internal/codec"
	"github.com/spacegrid/spacegrid/grid/space"
)

// Values of a member's setting for the number of groups that choose the policy of a new cluster.
const (
	GroupsForMemory = 0
	GroupsPreferOne = -2
	GroupsAuto      = -3
	GroupsFewest    = -4
)

const (
	// fieldFewest is present in the state if Scale.fewest is set, and holds Scale.planned.
	fieldFewest = 72
	// fieldMemoryOnly is present if Scale.memoryOnly is set.
	fieldMemoryOnly = 73
)

// PlanGroups records a result of [NextGroups], which depends on measurements that are not in the state. It
// is refused unless the cluster is at Version, for which they were taken. From space.LevelGroups on.
type PlanGroups struct {
	Groups  int
	Version uint64
}

func (*PlanGroups) kind() commandKind { return kindPlanGroups }

func (c *PlanGroups) encode(e *codec.Encoder) {
	e.Uint(uint64(c.Groups))
	e.Uint(c.Version)
}

func (c *PlanGroups) apply(d *draft) Reply {
	switch {
	case !KeepsFewestGroups(&d.State):
		return refuse(CodeConflict, "the policy for groups is not fewest")
	case c.Groups == WantedGroups(&d.State):
		return Reply{}
	case c.Version != d.Version:
		return refuse(CodeConflict, "the members were measured in version %d, and this is %d", c.Version, d.Version)
	case c.Groups < d.mergeFloor() || c.Groups > min(GroupLimit, len(d.Table)):
		return refuse(CodeInvalid, "%d groups: want %d to %d", c.Groups, d.mergeFloor(), min(GroupLimit, len(d.Table)))
	}
	// A merge that is called off has left the partitions uneven.
	d.scale.Uneven = d.scale.Uneven || c.Groups == len(d.Groups)
	d.scale.planned, d.changed = c.Groups, true
	return Reply{}
}

// allowsFewest refuses the policies and their command below their levels.
func (s *State) allowsFewest(command Command) Reply {
	policy, needed := "fewest", space.LevelGroups
	switch set, _ := command.(*SetScale); {
	case set != nil && set.memoryOnly:
		policy, needed = "memory", space.LevelIndexChecks
	case command.kind() != kindPlanGroups && (set == nil || !set.fewestGroups):
		return Reply{}
	}
	if s.Level >= needed {
		return Reply{}
	}
	reply := refuse(CodeLevel, "groups %s needs level %d, and the grid is at %d", policy, needed, s.Level)
	reply.Version = s.Version
	return reply
}

// KeepsFewestGroups reports whether the cluster has the policy of [WithFewestGroups]. It is false
// while the number of groups is fixed.
func KeepsFewestGroups(s *State) bool { return s.scale.Follow && s.scale.fewest }

// SplitsOnlyForMemory reports whether the cluster has the policy of [WithGroupsForMemory], which implies [KeepsFewestGroups].
func SplitsOnlyForMemory(s *State) bool { return KeepsFewestGroups(s) && s.scale.memoryOnly }

// HasGroupPlan reports whether the groups are on their way to the number of a PlanGroups.
func HasGroupPlan(s *State) bool { return s.scale.planned != 0 }

// splitsForMemory reports whether partitions are moving because a member is short of memory.
func (s *State) splitsForMemory() bool { return s.scale.planned >= len(s.Groups) && s.scale.Uneven }

// wantedFewest is WantedGroups under the policy. It follows the members upwards only: fewer groups take a
// PlanGroups.
func (s *State) wantedFewest() int {
	return max(s.leastGroups(s.activeMembers()), cmp.Or(s.scale.planned, len(s.Groups)))
}

// leastGroups returns the number of groups that the policy gives so many members, however little data they have.
func (s *State) leastGroups(members int) int {
	if s.scale.memoryOnly {
		return 1
	}
	return s.groupsWith(members, 1)
}

// groupsWith returns the most groups for which so many members need no more than so many replicas each.
func (s *State) groupsWith(members, replicas int) int {
	return max(1, min(members*replicas/s.Copies, GroupLimit, len(s.Table)))
}

// mergeFloor returns the number below which groups do not merge. Lost and drained members count until
// they are removed, because they are usually replaced or come back.
func (s *State) mergeFloor() int {
	return min(s.leastGroups(len(s.Members)), len(s.Groups))
}

func (s *State) activeMembers() (n int) {
	for i := range s.Members {
		if s.Members[i].State == Active {
			n++
		}
	}
	return n
}

// tidyPlan ends a plan that is carried out or void. It also raises a plan that new members have
// overtaken, so that the loss of one of them does not lower the number again.
func (d *draft) tidyPlan() {
	switch x := &d.scale; {
	case x.planned == 0:
	case !KeepsFewestGroups(&d.State), d.wantedFewest() == len(d.Groups) && !x.Uneven:
		x.planned = 0
	default:
		x.planned = d.wantedFewest()
	}
}

// storedSpread is how far the data was spread when the settings were stored. A cold start has no
// measurements, and fewer groups could give a member more than it can hold.
type storedSpread struct {
	Groups  int `json:"groups"`
	Members int `json:"members"`
}

// spread is zero for a cluster with one group, and under other policies, which spread as far as they can.
func (s *State) spread() storedSpread {
	if !s.scale.fewest || len(s.Groups) == 1 {
		return storedSpread{}
	}
	return storedSpread{Groups: len(s.Groups), Members: s.activeMembers()}
}

// firstGroups returns the number of groups that a cluster is formed with under the policy. No member gets
// a larger share than before, or else all get the same. Groups beyond MaxGroups are added later, because
// only a move lets the oldest clients find a partition there.
func (s *State) firstGroups(before storedSpread) int {
	switch members := s.activeMembers(); {
	case members <= s.Copies:
		return 1
	case members < before.Members:
		return GroupsFor(members, len(s.Table))
	default:
		return min(max(s.leastGroups(members), before.Groups), MaxGroups, len(s.Table))
	}
}
