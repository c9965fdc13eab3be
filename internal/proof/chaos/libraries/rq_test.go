//go:build proof

package libraries

import (
	"flag"
	"slices"
	"strconv"
	"testing"
	"time"
)

const (
	// rqWorkers is the number of workers that the driver waits for. It produces with as many threads.
	rqWorkers = 4
	// rqStallTime is how long RQ may make no progress. There are no faults, so no job waits for a recovery.
	rqStallTime = time.Minute
)

var rqJobs = flag.Int("libraries.rq-jobs", 5000, "how many jobs go through the two queues of RQ")

// RQ runs every job when idle workers wait on two queues. It writes a job and pushes its id in one MULTI, and
// silently drops an id whose job it cannot read. So a pop must not show a part of a transaction.
func TestRQRunsEveryJob(t *testing.T) {
	i := slices.IndexFunc(libraries, func(l library) bool { return l.name == "rq" })
	if i < 0 {
		t.Skip("SKIPPED: " + selectEnv + " does not select rq")
	}
	_, addresses := startServers(t)
	lines := make(chan string)
	launch := func(n int, args ...string) {
		p := libraries[i].start(t, addresses[n%len(addresses)], args...)
		go func() {
			for line := range p.Lines() {
				select {
				case lines <- line:
				case <-t.Context().Done():
				}
			}
		}()
	}
	for n := range rqWorkers {
		launch(n, "work")
	}
	launch(0, "produce", "0", strconv.Itoa(*rqJobs))
	j := &jobLedger{t: t, acknowledged: map[string]bool{}, done: map[string]bool{}}
	for len(j.done) < *rqJobs {
		select {
		case line := <-lines:
			j.record(line)
		case <-time.After(rqStallTime):
			t.Fatalf("%d of %d jobs ran, and %d were acknowledged", len(j.done), *rqJobs, len(j.acknowledged))
		}
	}
	if j.repeated > 0 {
		t.Errorf("%d jobs ran twice", j.repeated)
	}
	t.Logf("%d of %d jobs ran", len(j.done), *rqJobs)
}
