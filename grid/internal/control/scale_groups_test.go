package control

import (
	"testing"

	"github.com/spacegrid/spacegrid/grid/space"
)

// formedWith returns a cluster of members sg-0, sg-1, … as a founder makes it from stored settings.
func formedWith(t *testing.T, level space.Level, members int, form Form, settings string) scaled {
	form.Cluster, form.Partitions, form.Durability = ClusterID{1}, 64, Disk
	for i := range members {
		form.Members = append(form.Members, pod(i, 1))
	}
	s, err := FirstState([]Command{&form}, level)
	if err == nil {
		s, err = WithSettings(s, settings)
	}
	if err == nil {
		err = s.check()
	}
	if err != nil {
		t.Fatal(err)
	}
	c := scaled{NewControl(), t}
	c.state.Store(s)
	return c
}

func (c scaled) wants(groups int, preferOne bool) {
	c.t.Helper()
	if s := c.State(); WantedGroups(s) != groups || PrefersOneGroup(s) != preferOne {
		c.t.Fatalf("%d groups are wanted, and prefer-one is %v; want %d and %v", WantedGroups(s), PrefersOneGroup(s), groups, preferOne)
	}
}

// A new cluster has one group if every member holds all data, unless its level or its founder says otherwise.
func TestGroupsOfANewCluster(t *testing.T) {
	for name, x := range map[string]struct {
		level           space.Level
		form            Form
		members, groups int
		preferOne       bool
	}{
		"three members":  {space.LevelOnePhase, Form{}, 3, 1, true},
		"four members":   {space.LevelOnePhase, Form{}, 4, 4, true},
		"five copies":    {space.LevelOnePhase, Form{Copies: 5}, 5, 1, true},
		"one copy":       {space.LevelOnePhase, Form{Copies: 1}, 2, 2, true},
		"a fixed number": {space.LevelOnePhase, Form{Groups: 2}, 3, 2, false},
		"level 12":       {space.LevelStrict, Form{}, 3, 3, false},
	} {
		t.Run(name, func(t *testing.T) {
			c := formedWith(t, x.level, x.members, x.form, DefaultSettings(GroupsPreferOne))
			c.wants(x.groups, x.preferOne)
			if s := c.State(); len(s.Groups) != x.groups || len(Desired(s)) > 0 {
				t.Errorf("it starts with %d groups, and plans %+v", len(s.Groups), Desired(s))
			}
		})
	}
}

// One group is wanted up to as many active members as copies, and one per member beyond.
func TestOneGroupWhileEveryMemberHoldsAllData(t *testing.T) {
	c := formedWith(t, space.LevelOnePhase, 1, Form{}, DefaultSettings(GroupsPreferOne))
	for i, want := range []int{1, 1, 4, 5} {
		c.gets(CodeConflict, &AddGroup{Group: GroupID(WantedGroups(c.State()) + 1)})
		c.gets(OK, &AdmitMember{Member: pod(i+1, 1)})
		c.wants(want, true)
	}
	c.gets(OK, &DrainMember{Member: "sg-4", Drain: true})
	c.wants(4, true)
	c.gets(OK, &DeclareLost{Member: "sg-3", Incarnation: 1})
	c.wants(1, true)
}

// An upgrade leaves the policy alone. The new one is set by a command, which needs its level.
func TestPreferOneGroupNeedsItsLevel(t *testing.T) {
	c := formedWith(t, space.LevelStrict, 3, Form{}, DefaultSettings(GroupsPreferOne))
	set := &SetScale{PreferOneGroup: true}
	c.gets(CodeLevel, set)
	if reply := Proposable(c.State(), EncodeCommand(set)); reply.Code != CodeLevel {
		t.Errorf("it may be proposed to members that cannot read it: %+v", reply)
	}
	c.gets(OK, &RaiseLevel{space.LevelOnePhase, c.State().Version})
	c.wants(3, false)
	c.gets(CodeInvalid, &SetScale{PreferOneGroup: true, Groups: 2})
	if version := c.gets(OK, set); c.gets(OK, set) != version {
		t.Error("a repeat changes the state")
	}
	c.gets(OK, &SetScale{CopyRate: MinCopyRate})
	c.wants(1, true)
	if PrefersOneGroup(AtLevel(c.State(), space.LevelStrict)) {
		t.Error("programs of level 12 are sent the policy")
	}
	c.gets(OK, &SetScale{Groups: -1})
	c.wants(3, false)
}

// A cold start forgets a fixed number of groups, and keeps the last policy.
func TestStoredSettingsKeepThePolicy(t *testing.T) {
	for name, x := range map[string]struct {
		settings  string
		set       SetScale
		groups    int
		preferOne bool
	}{
		"new":                 {DefaultSettings(GroupsPreferOne), SetScale{}, 1, true},
		"new, then a number":  {DefaultSettings(GroupsPreferOne), SetScale{Groups: 2}, 1, true},
		"new, then auto":      {DefaultSettings(GroupsPreferOne), SetScale{Groups: -1}, 3, false},
		"old":                 {"", SetScale{}, 3, false},
		"old, then a number":  {"", SetScale{Groups: 1}, 3, false},
		"old, then preferred": {"", SetScale{PreferOneGroup: true}, 1, true},
	} {
		t.Run(name, func(t *testing.T) {
			before := formedWith(t, space.LevelOnePhase, 3, Form{}, x.settings)
			before.gets(OK, &x.set)
			formedWith(t, space.LevelOnePhase, 3, Form{}, before.State().Settings()).wants(x.groups, x.preferOne)
			formedWith(t, space.LevelOnePhase, 3, Form{Groups: 2}, before.State().Settings()).wants(2, false)
		})
	}
}
