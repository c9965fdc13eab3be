package control

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/spacegrid/spacegrid/grid/space"
)

const (
	modelLimit    = 1 << 30
	modelOverhead = modelLimit / 20
)

// memoryModel is a cluster under the policy fewest or memory, which carries out its own plans. A member needs a fixed
// overhead, and cost bytes for each byte of data that it holds.
type memoryModel struct {
	scaled
	weights []Weight
	cost    float64
	joined  int
	peak    float64 // the highest need of a member during the last settle
}

func newMemoryModel(t *testing.T, members, copies int) *memoryModel {
	t.Helper()
	return newModelOf(t, GroupsFewest, space.LevelGroups, members, copies)
}

func newModelOf(t *testing.T, policy int, level space.Level, members, copies int) *memoryModel {
	t.Helper()
	m := &memoryModel{scaled: formedWith(t, level, members, Form{Copies: copies}, DefaultSettings(policy)), cost: 1, joined: members}
	m.weights = make([]Weight, len(m.State().Table))
	m.place()
	return m
}

// fill spreads data of a part of one member's limit evenly.
func (m *memoryModel) fill(part float64) {
	for p := range m.weights {
		m.weights[p].Bytes = int64(part * modelLimit / float64(len(m.weights)))
	}
}

func (m *memoryModel) join(zone string) {
	member := pod(m.joined, 1)
	member.Zone = zone
	m.joined++
	m.gets(OK, &AdmitMember{Member: member})
}

// edit changes the state as the steps of replicas and moves would.
func (m *memoryModel) edit(change func(*draft)) {
	d := &draft{State: *m.State()}
	d.Groups, d.Table = slices.Clone(d.Groups), slices.Clone(d.Table)
	change(d)
	m.state.Store(&d.State)
	m.peak = max(m.peak, m.fullest())
}

func (m *memoryModel) place() {
	m.edit(func(d *draft) {
		for _, move := range Desired(&d.State) {
			d.Groups[move.Group-1].Replicas = move.Want
		}
		for i := range d.Groups {
			d.Groups[i].Stage = Serving
		}
	})
}

func (m *memoryModel) usage() Usage {
	s, u := m.State(), Usage{Weights: m.weights, Memory: map[MemberID]MemoryUse{}}
	for _, member := range s.Members {
		use := MemoryUse{Needed: modelOverhead, Limit: modelLimit}
		for p, g := range s.Table {
			if _, holds := s.Groups[g-1].Replica(member.ID); holds {
				use.Needed += int64(m.cost * float64(m.weights[p].Bytes))
			}
		}
		u.Memory[member.ID] = use
	}
	return u
}

func (m *memoryModel) fullest() (most float64) {
	for _, use := range m.usage().Memory {
		most = max(most, float64(use.Needed)/modelLimit)
	}
	return most
}

// resize does what the balancer does, until there are as many groups as wanted.
func (m *memoryModel) resize() {
	m.place()
	want := WantedGroups(m.State())
	if want == len(m.State().Groups) {
		return
	}
	for len(m.State().Groups) < want {
		m.gets(OK, &AddGroup{Group: GroupID(len(m.State().Groups) + 1)})
		m.place()
	}
	m.edit(func(d *draft) {
		for _, move := range Balance(&d.State, want, m.weights) {
			d.Table[move.Partition] = move.To
		}
	})
	for len(m.State().Groups) > want {
		m.gets(OK, &RetireGroup{Group: GroupID(len(m.State().Groups))})
	}
	m.place()
	m.gets(OK, &SetUneven{})
}

// settle follows NextGroups until it rests, and returns the numbers of groups on the way.
func (m *memoryModel) settle() (path []int) {
	m.t.Helper()
	m.resize()
	m.peak = 0
	for range 2 * MaxCopies {
		s := m.State()
		path = append(path, len(s.Groups))
		next := NextGroups(s, m.usage())
		if next == len(s.Groups) {
			if HasGroupPlan(s) {
				m.t.Fatal("a plan outlasts its moves")
			}
			return path
		}
		m.gets(OK, &PlanGroups{Groups: next, Version: s.Version})
		m.resize()
	}
	m.t.Fatalf("the number of groups does not rest: %v", path)
	return nil
}

func (m *memoryModel) settlesAt(groups int) {
	m.t.Helper()
	if path := m.settle(); path[len(path)-1] != groups {
		m.t.Fatalf("%d members go through %v groups, want %d", len(m.State().Members), path, groups)
	}
}

func (m *memoryModel) remove(id MemberID) {
	m.gets(OK, &DrainMember{Member: id, Drain: true})
	m.place()
	m.gets(OK, &SetVoters{Members: []MemberID{"sg-0"}})
	m.gets(OK, &RemoveMember{Member: id})
}

// A cluster has members ÷ copies groups, whether it forms with them or grows to them. No member has two replicas.
func TestFewestGroupsFollowTheMembers(t *testing.T) {
	grown := newMemoryModel(t, 1, 3)
	for members := 2; members <= 13; members++ {
		formed := newMemoryModel(t, members, 3)
		grown.join("")
		grown.settle()
		for how, s := range map[string]*State{"formed with": formed.State(), "grown to": grown.State()} {
			if l := s.layout(len(s.Groups)); len(s.Groups) != max(1, members/3) || slices.Max(l.load) != 1 || !PrefersOneGroup(s) {
				t.Errorf("%s %d members: %d groups, and replicas %v", how, members, len(s.Groups), l.load)
			}
		}
	}
}

// At half of a member's memory the data is spread over as few groups as take every member below that, or relieve it most.
func TestMemorySplitsGroups(t *testing.T) {
	for _, x := range []struct {
		members int
		data    float64
		groups  int
	}{
		{3, 0.7, 1}, {4, 0.44, 1}, {4, 0.46, 4}, {5, 0.46, 3}, {5, 0.72, 5}, {6, 1.4, 2}, {7, 0.88, 2}, {7, 0.92, 7}, {8, 0.92, 5}, {9, 2, 3},
	} {
		m := newMemoryModel(t, x.members, 3)
		m.fill(x.data)
		if path := m.settle(); path[len(path)-1] != x.groups {
			t.Errorf("%+v: %v groups", x, path)
		}
	}
}

// Groups are not split if that would not relieve the fullest member.
func TestASplitMustHelp(t *testing.T) {
	t.Run("one large partition", func(t *testing.T) {
		m := newMemoryModel(t, 4, 3)
		m.weights[7].Bytes = modelLimit * 2 / 3
		m.settlesAt(1)
	})
	t.Run("a member alone in its zone", func(t *testing.T) {
		m := newMemoryModel(t, 2, 3)
		m.join("b")
		m.join("c")
		m.fill(0.7)
		m.settlesAt(1)
	})
	t.Run("a lost replica that does not fit anyway", func(t *testing.T) {
		m := newMemoryModel(t, 6, 3)
		m.gets(OK, &DeclareLost{Member: "sg-5", Incarnation: 1})
		for data, groups := range map[float64]int{1: 5, 1.4: 2} {
			if m.fill(data); NextGroups(m.State(), m.usage()) != groups {
				t.Errorf("%v of a member's memory: %d groups, want %d", data, NextGroups(m.State(), m.usage()), groups)
			}
		}
	})
	t.Run("memory that is not data", func(t *testing.T) {
		m := newMemoryModel(t, 4, 3)
		m.fill(0.05)
		u := m.usage()
		u.Memory["sg-0"] = MemoryUse{Needed: modelLimit * 2 / 3, Limit: modelLimit}
		if next := NextGroups(m.State(), u); next != 1 {
			t.Errorf("%d groups", next)
		}
	})
}

// Lost and drained members keep the groups until they are removed. Then groups merge, but only below a third of the memory.
func TestWhenGroupsMerge(t *testing.T) {
	m := newMemoryModel(t, 6, 3)
	m.gets(OK, &DeclareLost{Member: "sg-5", Incarnation: 1})
	m.gets(OK, &DrainMember{Member: "sg-4", Drain: true})
	m.settlesAt(2)
	m.gets(CodeInvalid, &PlanGroups{Groups: 1, Version: m.State().Version})
	m.remove("sg-4")
	m.fill(0.3)
	m.settlesAt(2)
	m.fill(0.1)
	m.gets(CodeConflict, &PlanGroups{Groups: 1, Version: m.State().Version - 1})
	m.gets(OK, &PlanGroups{Groups: NextGroups(m.State(), m.usage()), Version: m.State().Version})
	m.wants(1, true)
	if m.fill(0.5); NextGroups(m.State(), m.usage()) != 2 || Urgent(m.State()) {
		t.Error("a merge goes on although the data has grown, or is urgent")
	}
	m.fill(0.1)
	m.settlesAt(1)
}

// Whatever happens to members and data, the number of groups comes to rest without turning back. A loss never lowers it,
// a split relieves the fullest member, and a merge leaves every member below a third of its memory.
func TestFewestGroupsNeverOscillate(t *testing.T) { checkNoOscillation(t, GroupsFewest) }

func checkNoOscillation(t *testing.T, policy int) {
	t.Helper()
	splits, merges := 0, 0
	for seed := range uint64(40) {
		rng := rand.New(rand.NewPCG(seed, 0))
		copies, zones := []int{2, 3, 3, 5}[seed%4], 1+rng.IntN(4)
		m := newModelOf(t, policy, space.LevelIndexChecks, 1, copies)
		m.cost = 1 + rng.Float64()
		for step := range 30 {
			s, lost := m.State(), false
			victim := s.Members[rng.IntN(len(s.Members))]
			switch event := rng.IntN(8); {
			case event < 3:
				m.join(fmt.Sprint(rng.IntN(zones)))
			case event < 6:
				m.fill(rng.Float64() * rng.Float64() * float64(len(s.Members)) / float64(copies))
				m.weights[rng.IntN(len(m.weights))].Bytes *= 1 + rng.Int64N(8)
			case victim.ID == "sg-0":
			case victim.State == Lost:
				m.gets(OK, &SetVoters{Members: []MemberID{"sg-0"}})
				m.gets(OK, &RemoveMember{Member: victim.ID})
			case event == 6:
				m.remove(victim.ID)
			default:
				lost = true
				m.gets(OK, &DeclareLost{Member: victim.ID, Incarnation: 1})
			}
			m.resize()
			before, path := m.fullest(), m.settle()
			first, last := path[0], path[len(path)-1]
			switch rising := slices.IsSorted(path); {
			case !rising && !slices.IsSortedFunc(path, func(a, b int) int { return b - a }),
				lost && policy == GroupsFewest && last < min(len(s.Groups), len(s.Members)/copies),
				last > first && (before < splitMark || m.fullest() >= before),
				last < first && m.peak >= mergeMark:
				t.Fatalf("seed %d, step %d: groups %v after %d; the fullest member from %.2f over %.2f to %.2f", seed, step, path, len(s.Groups), before, m.peak, m.fullest())
			case last > first:
				splits++
			case last < first:
				merges++
			}
		}
	}
	if splits < 20 || merges < 20 {
		t.Errorf("only %d splits and %d merges were tried", splits, merges)
	}
}

// An upgrade leaves the policy alone. The new one is set by a command, which needs its level.
func TestFewestGroupsNeedTheirLevel(t *testing.T) {
	c := formedWith(t, space.LevelTables, 4, Form{}, DefaultSettings(GroupsFewest))
	for _, command := range []Command{WithFewestGroups(&SetScale{}), &PlanGroups{Groups: 1}} {
		if c.gets(CodeLevel, command); Proposable(c.State(), EncodeCommand(command)).Code != CodeLevel {
			t.Errorf("%T may be proposed to members that cannot read it", command)
		}
	}
	c.gets(OK, &RaiseLevel{space.LevelGroups, c.State().Version})
	c.gets(CodeConflict, &PlanGroups{Groups: 1, Version: c.State().Version})
	c.gets(CodeInvalid, WithFewestGroups(&SetScale{Groups: 2}))
	if len(c.State().Groups) != 4 || KeepsFewestGroups(c.State()) {
		t.Fatal("a cluster that was formed at level 19 has the policy")
	}
	c.gets(OK, WithFewestGroups(&SetScale{}))
	c.wants(4, true)
	c.gets(OK, &PlanGroups{Groups: 1, Version: c.State().Version})
	c.wants(1, true)
	if KeepsFewestGroups(AtLevel(c.State(), space.LevelTables)) {
		t.Error("programs of level 19 are sent the policy")
	}
	c.gets(OK, &SetScale{PreferOneGroup: true})
	c.wants(4, true)
}

// A cold start or restore keeps data spread that one member may not be able to hold.
func TestAColdStartKeepsTheDataSpread(t *testing.T) {
	m := newMemoryModel(t, 5, 3)
	m.fill(0.5)
	m.settlesAt(3)
	for members, groups := range map[int]int{1: 1, 3: 1, 4: 4, 5: 3, 6: 3, 12: 4} {
		formedWith(t, space.LevelGroups, members, Form{}, m.State().Settings()).wants(groups, true)
	}
}
