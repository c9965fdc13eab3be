//go:build proof

package libraries

import (
	"flag"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
)

// stallTime is how long a queue may make no progress. It exceeds the time after which the libraries
// recover a job whose worker got an error.
const stallTime = 4 * time.Minute

// outageRefusals is how many jobs may be refused while the clients' member restarts. A producer tries ten a second.
const outageRefusals = 100

var jobCount = flag.Int("libraries.jobs", 0, "how many jobs go through each queue under faults; 0 skips that test")

// jobLedger records what the processes of one queue have reported.
type jobLedger struct {
	t                  *testing.T
	acknowledged, done map[string]bool
	waiting            int // acknowledged and not done
	repeated           int
	refusals           []string
}

func (j *jobLedger) record(line string) {
	switch word, job, _ := strings.Cut(line, " "); {
	case word == "error":
		j.refusals = append(j.refusals, job)
	case word == "ack":
		if j.acknowledged[job] = true; !j.done[job] {
			j.waiting++
		}
	case word != "done":
	case j.done[job]:
		j.repeated++
	default:
		if j.done[job] = true; j.acknowledged[job] {
			j.waiting--
		}
	}
}

// follow records reports until the producer has ended and the worker has done every acknowledged job, or
// until enough jobs are acknowledged. Either process may be nil.
func (j *jobLedger) follow(producer, worker *lab.Process, enough int) {
	j.t.Helper()
	var produced, worked <-chan string
	if producer != nil {
		produced = producer.Lines()
	}
	if worker != nil {
		worked = worker.Lines()
	}
	for len(j.acknowledged) < enough && (produced != nil || worked != nil && j.waiting > 0) {
		select {
		case line, open := <-produced:
			if j.record(line); !open {
				<-producer.Ended()
				must(j.t, producer.Err())
				produced = nil
			}
		case line, open := <-worked:
			if j.record(line); !open {
				j.t.Fatal("the worker has ended")
			}
		case <-time.After(stallTime):
			j.t.Fatalf("%d of %d acknowledged jobs were never done", j.waiting, len(j.acknowledged))
		}
	}
}

// No queue loses an acknowledged job. The jobs are enqueued in three parts:
//
//  1. A worker runs, and a leader other than the clients' member is killed.
//  2. The same worker runs, and the clients' member is killed. It comes back at its address.
//  3. No worker runs. The clients' member is killed under the producer, and then all members. A new worker follows.
//
// Celery and Sidekiq pop a job without a lease, so they lose one whose reply is cut off, whatever the server. For
// them the kill of part 2 comes first, while the worker waits in BRPOP.
func TestNoJobIsLost(t *testing.T) {
	n := *jobCount
	if n == 0 {
		t.Skip("SKIPPED: -libraries.jobs is 0")
	}
	for _, l := range libraries {
		if l.queue != noQueue {
			t.Run(l.name, func(t *testing.T) { runJobs(t, l, n) })
		}
	}
}

func runJobs(t *testing.T, l library, n int) {
	members, addresses := startServers(t)
	j := &jobLedger{t: t, acknowledged: map[string]bool{}, done: map[string]bool{}}
	refused := 0
	// produce enqueues a third of the jobs, and calls fault after the given number of them.
	produce := func(third int, worker *lab.Process, after int, fault func()) {
		producer := l.start(t, addresses[0], "produce", strconv.Itoa(third*n/3), strconv.Itoa((third+1)*n/3))
		if j.follow(producer, worker, len(j.acknowledged)+after); len(j.refusals) > 0 {
			t.Errorf("%d jobs were refused while all members ran, the first with %s", len(j.refusals), j.refusals[0])
		}
		if members != nil {
			fault()
		}
		j.follow(producer, worker, n+1)
		refused, j.refusals = refused+len(j.refusals), nil
	}
	restart := func(m *lab.Member) {
		if m.Running() {
			m.Kill()
		}
		must(t, m.Start())
		must(t, members.AwaitWhole(t.Context()))
	}
	restartOwn := func() { restart(members.Member(0)) }

	var victim *lab.Member
	if members != nil {
		victim = otherLeader(t, members)
	}
	worker := l.start(t, addresses[0], "work")
	produce(0, worker, n/6, func() { victim.Kill() })
	if members != nil {
		restart(victim)
	}
	if l.queue == leased {
		produce(1, worker, n/6, restartOwn)
	} else {
		if members != nil {
			restartOwn()
		}
		produce(1, worker, n/6, func() {})
	}
	if l.name == "celery" { // a child that is stopped before its parent has read its last result waits for 30 seconds
		_, err := l.start(t, addresses[0], "await-idle").Output(t.Context())
		must(t, err)
	}
	must(t, worker.Stop())

	if produce(2, nil, n/6, restartOwn); members != nil {
		members.KillAll()
		must(t, members.StartAll())
		must(t, members.AwaitWhole(t.Context()))
	}
	j.follow(nil, l.start(t, addresses[0], "work"), n+1)
	if len(j.acknowledged)+refused != n || refused > n/8+outageRefusals {
		t.Errorf("of %d jobs, %d were acknowledged and %d refused", n, len(j.acknowledged), refused)
	}
	t.Logf("%s: %d jobs acknowledged, none lost, %d run twice; %d refused during the faults", l.name, len(j.acknowledged), j.repeated, refused)
}

// otherLeader returns a member other than the first that leads partitions. If one of them leads the partition
// that database 0 has when it is Together, it returns that one.
func otherLeader(t *testing.T, members *lab.Lab) *lab.Member {
	led, err := members.AwaitSpread(t.Context(), 2)
	must(t, err)
	g, err := members.Connect(t.Context())
	must(t, err)
	defer g.Close()
	home := int(g.Router().State().Table[space.PartitionOf([]byte(grid.DefaultSpace), g.Partitions())])
	for _, m := range members.All()[1:] {
		if slices.Contains(led[m.Name()], home) {
			return m
		}
	}
	delete(led, members.Member(0).Name())
	return members.Busiest(led)
}
