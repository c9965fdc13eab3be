package control

import (
	"testing"

	"github.com/spacegrid/spacegrid/grid/space"
)

func newDefaultModel(t *testing.T, members int) *memoryModel {
	t.Helper()
	return newModelOf(t, GroupsForMemory, space.LevelIndexChecks, members, 3)
}

// A new cluster keeps one group, whether it forms with many members or grows to them, until it is told otherwise.
func TestMembersAddNoGroup(t *testing.T) {
	grown := newDefaultModel(t, 1)
	for members := 2; members <= 12; members++ {
		grown.join("")
		grown.settlesAt(1)
		newDefaultModel(t, members).settlesAt(1)
	}
	grown.gets(OK, WithFewestGroups(&SetScale{}))
	grown.settlesAt(4)
	grown.gets(OK, WithGroupsForMemory(&SetScale{}))
	grown.settlesAt(1)
}

// Memory splits the data into as few groups as it needs, also if that leaves members without any. They merge again.
func TestOnlyMemorySplitsGroups(t *testing.T) {
	for _, x := range []struct {
		members int
		data    float64
		groups  int
	}{
		{3, 0.7, 1}, {4, 0.46, 4}, {6, 0.44, 1}, {6, 0.46, 2}, {9, 0.46, 2}, {9, 0.92, 3}, {12, 0.92, 3}, {12, 1.5, 4},
	} {
		m := newDefaultModel(t, x.members)
		m.fill(x.data)
		if path := m.settle(); path[len(path)-1] != x.groups {
			t.Errorf("%+v: %v groups", x, path)
		}
		formedWith(t, space.LevelIndexChecks, x.members, Form{}, m.State().Settings()).wants(x.groups, true)
		m.fill(0.05)
		m.settlesAt(1)
	}
}

func TestGroupsForMemoryNeverOscillate(t *testing.T) { checkNoOscillation(t, GroupsForMemory) }

// A cluster that was formed below the policy's level has the policy fewest, and keeps it through an upgrade and a cold start.
func TestGroupsForMemoryNeedTheirLevel(t *testing.T) {
	c := formedWith(t, space.LevelColumns, 6, Form{}, DefaultSettings(GroupsForMemory))
	set := WithGroupsForMemory(&SetScale{})
	if c.gets(CodeLevel, set); Proposable(c.State(), EncodeCommand(set)).Code != CodeLevel {
		t.Error("the policy may be proposed to members that cannot read it")
	}
	c.gets(OK, &RaiseLevel{space.LevelIndexChecks, c.State().Version})
	for _, s := range []*State{c.State(), formedWith(t, space.LevelIndexChecks, 6, Form{}, c.State().Settings()).State()} {
		if !KeepsFewestGroups(s) || SplitsOnlyForMemory(s) || WantedGroups(s) != 2 {
			t.Fatalf("it wants %d groups, with the settings %s", WantedGroups(s), s.Settings())
		}
	}
	c.gets(OK, set)
	if old := AtLevel(c.State(), space.LevelColumns); !SplitsOnlyForMemory(c.State()) || SplitsOnlyForMemory(old) || !KeepsFewestGroups(old) {
		t.Error("the policy is not set, or programs of level 24 do not see it as fewest")
	}
}
