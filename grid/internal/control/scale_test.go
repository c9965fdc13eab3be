package control

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/spacegrid/spacegrid/grid/space"
)

// scaled is a serving cluster of members m0, m1, … at the newest level. Every state that it goes
// through is read back from its snapshot.
type scaled struct {
	*Control
	t *testing.T
}

func newScaled(t *testing.T, members, groups int) scaled {
	form := &Form{Cluster: ClusterID{1}, Partitions: 64, Groups: groups, Durability: Disk}
	for i := range members {
		form.Members = append(form.Members, Member{ID: MemberID(fmt.Sprint("m", i)), Incarnation: 1, Peer: "p:1"})
	}
	s, err := FirstState([]Command{form}, space.LevelManaged)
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

func (c scaled) gets(want Code, command Command) uint64 {
	c.t.Helper()
	reply, err := DecodeReply(c.Apply(EncodeCommand(command)))
	var b bytes.Buffer
	if err = errors.Join(err, c.Snapshot(&b), c.Restore(&b)); err != nil || reply.Code != want {
		c.t.Fatalf("%T%+v: %+v, %v; want %v", command, command, reply, err, want)
	}
	return reply.Version
}

func (c scaled) away(m MemberID) {
	c.gets(OK, &SetAbsence{Absence: Absence{Member: m, Incarnation: 1}})
}

// A move is decided or given up, never both, and a group has a part in one at a time.
func TestAMoveIsDecidedOnce(t *testing.T) {
	c := newScaled(t, 3, 0)
	before := c.State()
	first := c.gets(OK, &MovePartition{Partition: 0, To: 2})
	c.gets(OK, &MovePartition{Partition: 0, To: 2})
	c.gets(CodeBusy, &MovePartition{Partition: 1, To: 3})
	c.gets(OK, &FinishMove{ID: first})
	if MoveIsOver(before, first) || MoveIsOver(c.State(), first) {
		t.Fatal("the move is over before it has begun, or before it is decided")
	}
	c.gets(OK, &CancelMove{Partition: 0})
	second := c.gets(OK, &MovePartition{Partition: 0, To: 3})
	c.gets(CodeConflict, &DecideMove{ID: first})
	c.gets(OK, &DecideMove{ID: second})
	c.gets(OK, &DecideMove{ID: second})
	c.gets(CodeConflict, &AbortMove{ID: second})
	c.gets(CodeBusy, &RetireGroup{Group: 3})
	c.gets(OK, &FinishMove{ID: second})
	if s := c.State(); s.Table[0] != 3 || before.Table[0] != 1 || s.scale.Moved != 1 || !MoveIsOver(s, second) {
		t.Errorf("%+v", s.scale)
	}
	c.state.Store(AtLevel(c.State(), space.LevelExact))
	c.gets(CodeLevel, &MovePartition{Partition: 0, To: 2})
}

// Nobody is taken out whom the copies need, also not by two operators at once, and losses are
// declared one at a time.
func TestCopiesAreKept(t *testing.T) {
	c := newScaled(t, 4, 0)
	c.gets(OK, &DismissMember{Member: "m0", Incarnation: 1, Leave: true})
	c.gets(CodeCopies, &DismissMember{Member: "m1", Incarnation: 1})
	c.gets(OK, &DismissMember{Member: "m1", Incarnation: 1, CopiesMayShrink: true})
	if c.gets(OK, &DrainMember{Member: "m0"}); len(c.State().scale.Departing) > 0 {
		t.Error("a member that stays is still to be removed")
	}

	c = newScaled(t, 6, 2) // m0 to m2, and m3 to m5
	c.gets(CodeBusy, &GiveUpMember{Member: "m0"})
	c.away("m0")
	c.away("m3")
	if moves := Desired(c.State()); len(moves) > 0 {
		t.Errorf("for members that are away: %+v", moves)
	}
	c.gets(CodeMajority, &DismissMember{Member: "m1", Incarnation: 1, Lost: true, CopiesMayShrink: true})
	c.gets(OK, &GiveUpMember{Member: "m0"})
	c.gets(CodeBusy, &GiveUpMember{Member: "m3"})
	if add := Desired(c.State())[0].Add[0]; add.Member == "m3" {
		t.Error("the copy goes to a member that is away")
	}
}

// A member receives one copy at a time, and the cluster makes two.
func TestCopiesTakeTurns(t *testing.T) {
	c := newScaled(t, 3, 0)
	learn := func(want Code, group int, m MemberID) {
		t.Helper()
		c.gets(OK, &AdmitMember{Member: Member{ID: m, Incarnation: 1, Peer: "p:1"}})
		g := c.State().Groups[group-1]
		c.gets(want, &SetReplicas{Group: g.ID, Version: g.Version, Replicas: append(slices.Clone(g.Replicas), Replica{m, 1, Learner})})
	}
	learn(OK, 1, "x")
	learn(CodeBusy, 2, "x")
	learn(OK, 2, "y")
	learn(CodeBusy, 3, "z")
	c.away("x")
	learn(OK, 3, "z")
}

// Earlier programs see eight groups at most, and a number that is used again has new identities.
func TestGroupsBeyondEight(t *testing.T) {
	if n := WantedGroups(newScaled(t, 9, 2).State()); n != 2 {
		t.Errorf("2 groups were chosen, and %d are wanted", n)
	}
	c := newScaled(t, 9, 0)
	for life := range uint64(2) {
		c.gets(OK, &RetireGroup{Group: 9})
		c.gets(OK, &AddGroup{Group: 9})
		g := c.State().Groups[8]
		c.gets(OK, &BeginBootstrap{Group: 9, Version: g.Version, Member: g.Replicas[0].Member, Incarnation: 1})
		c.gets(OK, &EndBootstrap{Group: 9, Attempt: life + 1})
	}
	c.gets(CodeConflict, &AddGroup{Group: 10})
	c.gets(OK, &DecideMove{ID: c.gets(OK, &MovePartition{Partition: 63, To: 9})})
	old := AtLevel(c.State(), space.LevelExact)
	if err := old.check(); err != nil || len(old.Groups) != MaxGroups || !c.State().scale.SoughtIn(63, old.Table[63]) || c.State().Table[63] != 9 {
		t.Errorf("%d groups, table %v, %v", len(old.Groups), old.Table, err)
	}
}

// Partitions move no more than it takes, and for load alone only where that helps.
func TestBalance(t *testing.T) {
	s := newScaled(t, 3, 0).State()
	for groups, want := range map[int]int{1: 42, 2: 21, 3: 0, 4: 16, 5: 25} {
		if got := len(Balance(s, groups, make([]Weight, 64))); got != want {
			t.Errorf("from 3 groups to %d: %d moves, want %d", groups, got, want)
		}
	}
	for name, x := range map[string]struct {
		count int // of the first group's partitions have the weight
		each  Weight
		pays  bool
		hot   int
	}{
		"a busy group":    {20, Weight{Load: 1000}, true, 0},
		"a full group":    {20, Weight{Bytes: 100 << 20}, true, 0},
		"little of both":  {20, Weight{Load: 10, Bytes: 1 << 20}, false, 0},
		"just moved":      {20, Weight{Load: 1000, Stays: true}, false, 0},
		"a hot partition": {1, Weight{Load: 50000}, false, 1},
	} {
		weights := append(slices.Repeat([]Weight{x.each}, x.count), make([]Weight, 64-x.count)...)
		if moves := Balance(s, 3, weights); Pays(s, weights, moves) != x.pays || len(Hot(3, weights)) != x.hot {
			t.Errorf("%s: hot %v, moves %+v", name, Hot(3, weights), moves)
		}
	}
}

// A new group gets half of the partitions that are in use, however little they hold, and half of the empty ones.
func TestASplitDividesWhatIsInUse(t *testing.T) {
	s := newScaled(t, 1, 0).State()
	for _, each := range []Weight{{Bytes: 50 << 10}, {Bytes: 1 << 30}, {Load: 1000}, {Bytes: 50 << 10, Load: 1000}} {
		const used = 26
		weights := append(slices.Repeat([]Weight{each}, used), make([]Weight, 64-used)...)
		moved := 0
		for _, m := range Balance(s, 2, weights) {
			if m.Partition < used {
				moved++
			}
		}
		if moved < used/2-1 || moved > used/2+1 {
			t.Errorf("%+v: %d of %d partitions in use move", each, moved, used)
		}
	}
}

// A step names the replica that it takes out of the table.
func TestAStepNamesWhatItRemoves(t *testing.T) {
	c := newScaled(t, 3, 1)
	c.gets(OK, &DrainMember{Member: "m1", Drain: true})
	if step := Desired(c.State())[0].Next(&c.State().Groups[0]); step.Replica.Member != "m1" || slices.Contains(step.Replicas, step.Replica) {
		t.Errorf("%+v", step)
	}
}

// Copies take their time only while none is missing and the operator has not asked for speed.
func TestUrgent(t *testing.T) {
	c := newScaled(t, 4, 0)
	is := func(what string, want bool) {
		t.Helper()
		if Urgent(c.State()) != want {
			t.Errorf("%s: urgent is %v", what, !want)
		}
	}
	is("at first", false)
	c.gets(OK, &SetScale{CopyRate: defaultCopyRate + 1})
	is("a higher rate", true)
	c.gets(OK, &SetScale{CopyRate: defaultCopyRate})
	is("the usual rate", false)
	c.away("m1")
	is("a member is away", true)
	c.gets(OK, &GiveUpMember{Member: "m1"})
	is("a member is lost", true)
}
