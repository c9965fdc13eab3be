package control

import (
	"bytes"
	"slices"
	"testing"

	"github.com/spacegrid/spacegrid/grid/space"
)

// Members and programs below level 13 are sent neither the commands nor their result.
func TestExclusionsNeedTheirLevel(t *testing.T) {
	c := formedWith(t, space.LevelStrict, 3, Form{}, DefaultSettings(GroupsPreferOne))
	commands := []Command{&DrainLeaders{"sg-0", true}, &SetSlowDisk{"sg-1", 1, true}}
	for _, command := range commands {
		if reply := Proposable(c.State(), EncodeCommand(command)); reply.Code != CodeLevel {
			t.Errorf("%T may be proposed to members that cannot read it: %+v", command, reply)
		}
	}
	c.gets(OK, &RaiseLevel{space.LevelOnePhase, c.State().Version})
	for _, command := range commands {
		if version := c.gets(OK, command); c.gets(OK, command) != version {
			t.Errorf("a repeat of %T changes the state", command)
		}
	}
	if len(AtLevel(c.State(), space.LevelStrict).exclusions) > 0 {
		t.Error("programs of level 12 are sent exclusions")
	}
	var b bytes.Buffer
	if err := c.State().Snapshot(&b); err != nil {
		t.Fatal(err)
	}
	restored := NewControl()
	if err := restored.Restore(&b); err != nil || !slices.Equal(restored.State().exclusions, []Exclusion{{"sg-0", true, 0}, {"sg-1", false, 1}}) {
		t.Errorf("a snapshot has %v, %v", restored.State().exclusions, err)
	}
}

// A leadership goes only to members that should lead. A drain outlasts an incarnation, and a slow disk does not.
func TestSuccessors(t *testing.T) {
	c := formedWith(t, space.LevelOnePhase, 3, Form{}, DefaultSettings(GroupsPreferOne))
	rs := c.State().Groups[0].Replicas
	first, second, third := rs[0].Member, rs[1].Member, rs[2].Member
	expect := func(leader MemberID, want ...Replica) {
		t.Helper()
		if got := Successors(c.State(), &c.State().Groups[0], leader); !slices.Equal(got, want) {
			t.Errorf("the successors of %s are %v, want %v", leader, got, want)
		}
	}
	expect(first)
	expect(third, rs[0])
	c.gets(OK, &SetSlowDisk{first, 1, true})
	expect(first, rs[1], rs[2])
	expect(third)
	c.gets(OK, &DrainLeaders{second, true})
	expect(first, rs[2])
	c.gets(OK, &DrainLeaders{third, true})
	expect(first)
	c.gets(CodeInvalid, &DrainLeaders{first, true})
	c.gets(CodeNoMember, &DrainLeaders{"nobody", true})

	for ordinal := range 3 {
		c.gets(OK, &AdmitMember{pod(ordinal, 2)})
	}
	c.gets(OK, &SetSlowDisk{first, 1, true})
	if s := c.State(); !ShouldLead(s, first) || ShouldLead(s, second) {
		t.Errorf("after new incarnations: %v", s.exclusions)
	}
}
