//go:build proof

package addresses

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab/labtest"
)

// A member starts with an empty disk and a clock that was set back, while nobody can tell it its former incarnation.
// When the others are back, it restarts by itself and joins them.
func TestAMemberRestartsForAGreaterIncarnation(t *testing.T) {
	l := labtest.Open(t, lab.Config{Members: 3, DiskBytes: -1, Flags: []string{"--partitions", "6"}})
	labtest.StartWhole(t, l)
	for i := range l.Members() {
		l.Member(i).Kill()
	}
	blank := l.Member(2)
	must(t, blank.Wipe())
	must(t, blank.SetClock(-time.Hour))
	must(t, blank.Start())
	must(t, lab.Poll(t.Context(), patience, "wait for the ports", func(context.Context) error {
		if strings.Count(blank.Process().Logged(), "\nmember "+blank.Name()+" ") < 2 { // the log has both starts
			return errors.New("the member has not started")
		}
		return nil
	}))
	must(t, l.Member(0).Start())
	must(t, l.Member(1).Start())
	must(t, l.AwaitWhole(t.Context()))
	if output := blank.Process().Logged(); !strings.Contains(output, "restarting") {
		t.Errorf("the member has not restarted:\n%s", output)
	}
}
