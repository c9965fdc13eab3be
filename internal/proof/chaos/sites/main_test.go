//go:build proof

package sites

import (
	"flag"
	"os"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/internal/proof/binarytest"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab/labtest"
)

// patience bounds every wait for a condition.
const patience = 2 * time.Minute

var (
	weed      = flag.String("sites.weed", "", "the program of SeaweedFS; without it only the short form runs")
	seed      = flag.Uint64("sites.seed", 1, "seeds the load")
	switches  = flag.Int("sites.switches", 10, "the switches of TestSwitches")
	failovers = flag.Int("sites.failovers", 20, "the failovers of TestFailovers")
)

// The tests stay outside of private namespaces, in which the members of two labs would have the same addresses.
func TestMain(m *testing.M) { os.Exit(binarytest.Share(m.Run)) }

var must, await = labtest.Must, labtest.AwaitWithin(patience)

// The short form: two secured sites share a directory, and feed PostgreSQL. A switch loses nothing, and neither does the failover
// back, once its tail is recovered.
func TestSitesOnADirectory(t *testing.T) {
	s := newStage(t, newDirectory(t))
	s.addTable()
	s.switchUnderLoad(1, nil)
	const tries = 3 // a kill right after a mark leaves no tail
	for range tries {
		if s.failOver(quiet, false) > 0 {
			return
		}
	}
	t.Error("no failover has lost a write, so nothing was recovered")
}
