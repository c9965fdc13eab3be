package space_test

import (
	"bytes"
	"slices"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
)

// A waiter keeps its owner over a snapshot, and one that is dismissed leaves the entry to
// the next. Below LevelManaged there are no owners, and nobody is dismissed.
func TestDismissedWaiterGetsNothing(t *testing.T) {
	for _, row := range []struct {
		level  space.Level
		owners []uint64
		served space.SessionID
	}{{space.LevelExact, []uint64{0, 0}, 1}, {space.LevelManaged, []uint64{70, 71}, 2}} {
		p, key := space.New(1, testHistory), []byte("k")
		apply := func(c space.Command) { p.ApplyBytes(1, c.Append(nil)) }
		apply(space.LevelCommand(row.level))
		apply(space.DefineCommand(&space.Definition{ID: 1, Name: "s"}))
		for i := range uint64(2) {
			apply(space.Command{
				History: testHistory, Session: space.SessionID(i + 1), Sequence: 1, Acked: 1, Deadline: space.Time(time.Minute),
				Ops: []space.Op{{Code: space.OpTake, Space: 1, Key: key, Wait: time.Second, Target: 70 + i}},
			})
		}
		var snapshot bytes.Buffer
		err := p.Image().Export(&snapshot)
		if err == nil {
			p, err = space.Restore(&snapshot)
		}
		if err != nil {
			t.Fatal(err)
		}
		owners := make([]uint64, 2)
		for w := range p.Waiters() {
			owners[w.Place-1] = w.Owner
		}
		apply(space.DismissCommand([]uint64{1, 1, 99}))
		apply(space.Command{Ops: []space.Op{{Code: space.OpWrite, Space: 1, Key: key, Value: key}}})
		if got := p.Granted(); !slices.Equal(owners, row.owners) || len(got) != 1 || got[0].Session != row.served {
			t.Errorf("level %d: owners %v, granted %v", row.level, owners, got)
		}
	}
}
