//go:build proof

package libraries

import (
	"flag"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
)

// stallTime is how long a queue may make no progress. It exceeds the time after which the libraries
// recover a job whose worker got an error.
const stallTime = 4 * time.Minute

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

// No queue loses an acknowledged job. During the first half of the jobs, a member that leads partitions is
// killed. The second half is enqueued without a worker, and is done after all members have been killed.
//
// The clients' own member is not killed while they work: Celery and Sidekiq pop a job without a lease, so
// they lose one whose reply is cut off, whatever the server.
func TestNoJobIsLost(t *testing.T) {
	n := *jobCount
	if n == 0 {
		t.Skip("SKIPPED: -libraries.jobs is 0")
	}
	for _, l := range libraries {
		if l.queue {
			t.Run(l.name, func(t *testing.T) { runJobs(t, l, n) })
		}
	}
}

func runJobs(t *testing.T, l library, n int) {
	members, addresses := startServers(t)
	j := &jobLedger{t: t, acknowledged: map[string]bool{}, done: map[string]bool{}}
	produce := func(from, to int) *lab.Process {
		return l.start(t, addresses[0], "produce", strconv.Itoa(from), strconv.Itoa(to))
	}
	noRefusals := func() {
		if len(j.refusals) > 0 {
			t.Errorf("%d jobs were refused while all members ran, the first with %s", len(j.refusals), j.refusals[0])
		}
	}
	var victim *lab.Member
	if members != nil {
		led, err := members.AwaitSpread(t.Context(), 2)
		must(t, err)
		delete(led, members.Member(0).Name())
		victim = members.Busiest(led)
	}
	worker, producer := l.start(t, addresses[0], "work"), produce(0, n/2)
	j.follow(producer, worker, n/4)
	if noRefusals(); members != nil {
		victim.Kill()
	}
	j.follow(producer, worker, n+1)
	// A child of Celery that is stopped before its parent has read its last result waits for 30 seconds.
	time.Sleep(2 * time.Second)
	must(t, worker.Stop())
	refused := len(j.refusals)
	if j.refusals = nil; members != nil {
		must(t, victim.Start())
		must(t, members.AwaitWhole(t.Context()))
	}

	j.follow(produce(n/2, n), nil, n+1)
	if noRefusals(); members != nil {
		members.KillAll()
		must(t, members.StartAll())
		must(t, members.AwaitWhole(t.Context()))
	}
	j.follow(nil, l.start(t, addresses[0], "work"), n+1)
	if len(j.acknowledged)+refused != n || refused > n/8 {
		t.Errorf("of %d jobs, %d were acknowledged and %d refused", n, len(j.acknowledged), refused)
	}
	t.Logf("%s: %d jobs acknowledged, none lost, %d run twice; %d refused during the failover", l.name, len(j.acknowledged), j.repeated, refused)
}
