package control

import (
	"fmt"
	"slices"
	"testing"

	"github.com/spacegrid/spacegrid/grid/space"
)

// newPods returns a serving cluster of members sg-0, sg-1, … in the given zones.
func newPods(t *testing.T, level space.Level, zones ...string) scaled {
	form := &Form{Cluster: ClusterID{1}, Partitions: 64, Durability: Disk}
	for i, zone := range zones {
		form.Members = append(form.Members, pod(i, 1))
		form.Members[i].Zone = zone
	}
	s, err := FirstState([]Command{form}, level)
	if err != nil {
		t.Fatal(err)
	}
	for i := range s.Groups {
		s.Groups[i].Stage = Serving
	}
	c := scaled{NewControl(), t}
	c.state.Store(s)
	return c
}

func pod(ordinal int, incarnation uint64) Member {
	return Member{ID: MemberID(fmt.Sprint("sg-", ordinal)), Incarnation: incarnation, Peer: "p:1"}
}

// settle takes every step of the plan, and removes the members that have left.
func (c scaled) settle() {
	c.t.Helper()
	for steps := 0; len(Desired(c.State())) > 0; steps++ {
		if steps == 200 {
			c.t.Fatalf("the plan does not end: %+v", Desired(c.State()))
		}
		m := Desired(c.State())[0]
		g, _ := c.State().Group(m.Group)
		c.gets(OK, &SetReplicas{m.Group, m.Version, m.Next(g).Replicas})
	}
	c.gets(OK, &SetVoters{DesiredVoters(c.State())})
	for _, id := range c.State().scale.Departing {
		c.gets(OK, &RemoveMember{id})
	}
}

func (c scaled) has(departing, awaited string) {
	c.t.Helper()
	if d, a := fmt.Sprint(c.State().scale.Departing), fmt.Sprint(Awaited(c.State())); d != departing || a != awaited {
		c.t.Fatalf("%s leave and %s are awaited, want %s and %s", d, a, departing, awaited)
	}
}

// The members with the highest ordinals leave, and stay out until the target is raised, whatever they
// or an operator do meanwhile. Repeating the command changes nothing.
func TestTheTargetKeepsMembersOut(t *testing.T) {
	c := newPods(t, space.LevelOperations, make([]string, 5)...)
	c.gets(CodeCopies, &ScaleTo{Members: 2})
	c.gets(CodeInvalid, &ScaleTo{Members: MaxMembers + 1})
	c.has("[]", "[]")
	if first := c.gets(OK, &ScaleTo{Members: 3}); c.gets(OK, &ScaleTo{Members: 3}) != first {
		t.Error("a repeat has changed the state")
	}
	c.has("[sg-3 sg-4]", "[]")
	c.gets(CodeInvalid, &DrainMember{Member: "sg-3"})
	c.gets(OK, &AdmitMember{pod(4, 2)})
	c.has("[sg-3 sg-4]", "[]")
	c.gets(OK, &ScaleTo{Members: 4})
	c.has("[sg-4]", "[]")
	c.settle()
	c.gets(CodeInvalid, &AdmitMember{pod(4, 3)})
	c.gets(CodeInvalid, &AdmitMember{pod(10, 1)})
	for _, other := range []MemberID{"other-7", "sg-07", "7"} {
		c.gets(OK, &AdmitMember{Member{ID: other, Incarnation: 1, Peer: "p:1"}})
	}
	c.gets(OK, &ScaleTo{Members: 6})
	c.has("[]", "[sg-4 sg-5]")
	c.gets(OK, &AdmitMember{pod(4, 3)})
	c.has("[]", "[sg-5]")
}

// A member that an operator removes is not awaited until the target is set again, even to the same number.
func TestARemovalOutlastsTheTarget(t *testing.T) {
	c := newPods(t, space.LevelOperations, make([]string, 4)...)
	c.gets(OK, &ScaleTo{Members: 4})
	c.gets(OK, &DismissMember{Member: "sg-0", Incarnation: 1, Leave: true})
	c.settle()
	c.has("[]", "[]")
	c.gets(OK, &ScaleTo{Members: 4})
	c.has("[]", "[sg-0]")
}

// A target is refused below its level, and where the names do not tell which members are meant.
func TestATargetIsRefused(t *testing.T) {
	newPods(t, space.LevelStructures, "").gets(CodeLevel, &ScaleTo{Members: 1})
	c := newPods(t, space.LevelOperations, "")
	c.gets(OK, &AdmitMember{Member{ID: "other-0", Incarnation: 1, Peer: "p:1"}})
	c.gets(CodeInvalid, &ScaleTo{Members: 1})
	c = newScaled(t, 3, 0)
	c.gets(OK, &RaiseLevel{space.LevelOperations, c.State().Version})
	c.gets(CodeInvalid, &ScaleTo{Members: 3})
}

// voterSets returns the voters of the control group and of every other group.
func voterSets(s *State) [][]MemberID {
	sets := [][]MemberID{s.Voters()}
	for _, g := range s.Groups {
		var ids []MemberID
		for _, r := range g.Replicas {
			ids = append(ids, r.Member)
		}
		sets = append(sets, ids)
	}
	return sets
}

// stopped returns the groups that have no quorum without the members for which gone is true.
func stopped(s *State, gone func(MemberID) bool) (groups []int) {
	for g, voters := range voterSets(s) {
		if left := slices.DeleteFunc(slices.Clone(voters), gone); 2*len(left) <= len(voters) {
			groups = append(groups, g)
		}
	}
	return groups
}

// However many of seven members stop, as long as three stay, the plan leaves every group a quorum. It
// does not touch a group that has one anyway.
func TestStoppingMembersLeaveAQuorum(t *testing.T) {
	for stopping := 1; stopping <= 4; stopping++ {
		c := newPods(t, space.LevelOperations, make([]string, 7)...)
		gone := func(id MemberID) bool { return id < pod(stopping, 1).ID }
		before, needy := voterSets(c.State()), stopped(c.State(), gone)
		for i := range stopping {
			c.gets(OK, &SetAbsence{Absence: Absence{Member: pod(i, 1).ID, Incarnation: 1, Problem: Stopping}})
		}
		if stopping > 1 {
			c.away("sg-0") // the first to stop has gone without waiting
		}
		c.settle()
		if groups := stopped(c.State(), gone); len(groups) > 0 {
			t.Errorf("%d stop: groups %v have no quorum", stopping, groups)
		}
		for g, voters := range voterSets(c.State()) {
			if slices.Sort(voters); !slices.Contains(needy, g) && !slices.Equal(voters, slices.Sorted(slices.Values(before[g]))) {
				t.Errorf("%d stop: group %d has moved from %v to %v", stopping, g, before[g], voters)
			}
		}
	}
}

// zoneSplits calls visit with the zone of each member, for every ordered split of n members into zones.
func zoneSplits(n int, visit func(zones []string)) {
	for cuts := range 1 << (n - 1) {
		zones, zone := make([]string, n), 'a'
		for i := range zones {
			zones[i] = string(zone)
			zone += rune(cuts >> i & 1)
		}
		visit(zones)
	}
}

// For every split of 3 to 7 members over three zones or more, every group has a quorum without any one
// zone, whether the cluster is formed that way or grows into it.
func TestNoZoneHoldsAQuorum(t *testing.T) {
	for n := 3; n <= 7; n++ {
		zoneSplits(n, func(zones []string) {
			if zones[n-1] < "c" {
				return
			}
			grown := newPods(t, space.LevelOperations, zones[:3]...)
			for i := 3; i < n; i++ {
				m := pod(i, 1)
				m.Zone = zones[i]
				grown.gets(OK, &AdmitMember{m})
				grown.settle()
			}
			for _, c := range []scaled{newPods(t, space.LevelOperations, zones...), grown} {
				c.settle()
				s := c.State()
				for _, zone := range zones {
					if groups := stopped(s, func(id MemberID) bool { m, _ := s.Member(id); return m.Zone == zone }); len(groups) > 0 {
						t.Fatalf("zones %v: groups %v stop with zone %s", zones, groups, zone)
					}
				}
				if want := DesiredVoters(s); !slices.Equal(want, s.Voters()) {
					t.Fatalf("zones %v: the voters %v change to %v", zones, s.Voters(), want)
				}
			}
		})
	}
}

// Below LevelOperations the plan is that of earlier releases, whose members may lead the next moment.
// Five voters also stay wherever they outlast a zone, or three would not either.
func TestFiveVotersStay(t *testing.T) {
	for _, c := range []scaled{
		newPods(t, space.LevelStructures, "a", "a", "a", "b", "c"),
		newPods(t, space.LevelOperations, "a", "a", "b", "b", "c"),
		newPods(t, space.LevelOperations, "a", "a", "a", "b", "b"),
	} {
		if voters := DesiredVoters(c.State()); len(voters) != MaxVoters {
			t.Errorf("%+v: the voters are %v", c.State().Members, voters)
		}
	}
}
