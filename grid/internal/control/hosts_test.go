package control

import (
	"bytes"
	"slices"
	"testing"

	"github.com/spacegrid/spacegrid/grid/space"
)

// A claim is a compare-and-set on the term. Terms grow over releases and snapshots, a restart voids
// a member's assignments, and programs of earlier levels are sent none.
func TestClaimsOfHosts(t *testing.T) {
	c := formedControl(t, 3)
	claim := func(member int, before, floor uint64) Code {
		m := c.State().Members[member]
		return do(t, c, &ClaimHost{Host{"sink/events", m.ID, m.Incarnation, m.Boot, floor}, before}).Code
	}
	term := func() uint64 { return Hosts(c.State())[0].Term }
	if code := claim(0, 0, 100); code != CodeLevel {
		t.Errorf("below its level a claim is answered %v", code)
	}
	ok(t, c, &RaiseLevel{space.LevelOrigins, c.State().Version})
	if first, second := claim(0, 0, 100), claim(1, 0, 200); first != OK || second != CodeConflict || term() != 100 {
		t.Errorf("two claims of a vacant connector: %v, %v, term %d", first, second, term())
	}
	if code := claim(1, 100, 5); code != OK || term() != 101 {
		t.Errorf("a takeover with a slow clock: %v, term %d", code, term())
	}
	if ok(t, c, &ReleaseHost{"sink/events", 100}); term() != 101 {
		t.Error("a former host has released its successor")
	}
	ok(t, c, &ReleaseHost{"sink/events", 101})
	if code := claim(2, 0, 5); code != OK || term() != 102 {
		t.Errorf("a claim after a release: %v, term %d", code, term())
	}

	var w bytes.Buffer
	if err := c.Snapshot(&w); err != nil {
		t.Fatal(err)
	}
	again := NewControl()
	if err := again.Restore(&w); err != nil || !slices.Equal(Hosts(again.State()), Hosts(c.State())) {
		t.Errorf("after a snapshot: %v, %v", Hosts(again.State()), err)
	}
	if got := Hosts(AtLevel(c.State(), space.LevelAtomic)); len(got) > 0 {
		t.Errorf("an earlier program is sent %v", got)
	}

	restarted := c.State().Members[2]
	restarted.Boot++
	if ok(t, c, &AdmitMember{restarted}); len(Hosts(c.State())) > 0 {
		t.Error("an assignment outlasts a restart")
	}
}
