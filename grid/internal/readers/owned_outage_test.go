package readers

import (
	"errors"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/status/overview"
)

// No round ends without a difference while the catalog cannot be read, and an outage that nobody waits in has none.
func TestOutageEndsAWaitOnlyWithADifference(t *testing.T) {
	var o outage
	away, start := errors.New("away"), time.Now()
	for i, c := range []struct {
		err      error
		after    time.Duration
		awaited  bool
		done     bool
		reported bool
	}{
		{away, 0, true, false, false},
		{away, databasePatience, true, false, false},
		{nil, databasePatience, true, true, false},
		{away, 2 * databasePatience, true, false, false},
		{away, time.Hour, false, false, false},
		{away, time.Hour, true, true, true},
		{away, time.Hour, false, true, true},
		{nil, time.Hour, false, true, false},
	} {
		done, differences := o.note(c.err, 7, c.awaited, start.Add(c.after))
		if (done == 7) != c.done || (len(differences) > 0) != c.reported {
			t.Errorf("step %d: round %d is done, with %q", i, done, differences)
		}
	}
}

// A migration that was seen stays due if the attempt that is to adopt it cannot read the layouts.
func TestFailedReadKeepsAMigrationDue(t *testing.T) {
	p, now := progress{status: overview.Reader{State: overview.ReaderLoaded}}, time.Now()
	p.observe(observedLayouts{layouts: []source.Layout{{Columns: []source.Column{{Name: "id"}}}}, began: now}, false)
	p.observe(observedLayouts{began: now.Add(time.Second)}, true)
	if state := p.read().State; state != overview.ReaderLoading || !p.outdated() {
		t.Errorf("the reader is %s", state)
	}
}
