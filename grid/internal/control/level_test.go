package control

import (
	"bytes"
	"errors"
	"reflect"
	"testing"

	"github.com/spacegrid/spacegrid/grid/space"
)

// The level only rises, and not if somebody may have joined since the members were asked.
func TestLevelRises(t *testing.T) {
	c := formedControl(t, 3)
	ok(t, c, &CreateSpace{space.Definition{Name: "orders"}})
	ok(t, c, &RaiseLevel{space.LevelFirst, 0})
	seen := c.State().Version
	ok(t, c, &AdmitMember{Member{ID: "new", Incarnation: 1, Peer: "new:1"}})
	refused(t, c, &RaiseLevel{space.LevelFields, seen}, ErrConflict)
	ok(t, c, &RaiseLevel{space.LevelFields, c.State().Version})
	ok(t, c, &RaiseLevel{space.LevelFields, 0})
	ok(t, c, &RaiseLevel{space.LevelFirst, c.State().Version})
	if c.State().Level != space.LevelFields {
		t.Errorf("the level is %d", c.State().Level)
	}
	var w bytes.Buffer
	if err := c.Snapshot(&w); err != nil {
		t.Fatal(err)
	}
	again := NewControl()
	if err := again.Restore(&w); err != nil || !reflect.DeepEqual(again.State(), c.State()) {
		t.Errorf("after a snapshot: %+v, %v", again.State(), err)
	}
}

// What cannot be read is refused at the first level, by every release alike, and ends a
// member above it. A level that the program does not know ends it in any case.
func TestWhatCannotBeReadEndsAMemberAboveTheFirstLevel(t *testing.T) {
	c := formedControl(t, 1)
	refuse := func(b []byte) {
		t.Helper()
		if r, err := DecodeReply(c.Apply(b)); err != nil || r.Code != CodeInvalid {
			t.Fatalf("%v, %v", r, err)
		}
	}
	refuse([]byte{1, 99})
	if err := c.Unread(); err != nil {
		t.Fatalf("at the first level: %v", err)
	}
	ok(t, c, &RaiseLevel{space.LevelFields, c.State().Version})
	refuse([]byte{1, 99})
	if c.Unread() == nil {
		t.Error("a command that cannot be read is passed over")
	}
	c = formedControl(t, 1)
	refuse(EncodeCommand(&RaiseLevel{space.NewestLevel + 1, c.State().Version}))
	if err := c.Unread(); !errors.Is(err, ErrTooNew) {
		t.Errorf("a level that nobody here knows: %v", err)
	}
	s := *c.State()
	s.Level = space.NewestLevel + 1
	var w bytes.Buffer
	if err := s.Snapshot(&w); err != nil {
		t.Fatal(err)
	}
	if err := c.Restore(&w); !errors.Is(err, ErrTooNew) {
		t.Errorf("a snapshot of such a level: %v", err)
	}
}
