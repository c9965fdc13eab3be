//go:build proof

package sites

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/internal/backup/schedule"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab/labtest"
)

var apart = flag.Bool("sites.apart", false, "in TestKillsAtEachStep, kill the command, the host and a follower in separate rounds")

// victim is a set of processes.
type victim uint8

const (
	theCommand victim = 1 << iota
	theHost
	aFollower
)

// handover is a change of the primary, as the storage sees it.
type handover struct {
	*stage
	from, to   *site
	generation uint64 // of the old primary
	planned    bool
}

// steps are the requests to the storage at which a handover is interrupted. The request is broken off with the kill.
var steps = []struct {
	name string
	is   func(*handover, exchange) bool
}{
	{"before the decision", func(h *handover, x exchange) bool {
		if !h.planned {
			return x.who == operator && x.generation != 0
		}
		if x.who != h.from.name || x.method != http.MethodPut || x.generation != h.generation || x.answered {
			return false
		}
		status, _, _ := h.get(h.Context(), h.from, 0, "/primaryz")
		return status == http.StatusServiceUnavailable // the put is a mark of the sealed site
	}},
	{"the promotion is sent", func(h *handover, x exchange) bool { return x.method == http.MethodPut && x.generation > h.generation }},
	{"the promotion is stored", func(h *handover, x exchange) bool {
		return x.method == http.MethodPut && x.generation > h.generation && x.answered
	}},
	{"the standby reads it", func(h *handover, x exchange) bool { return x.who == h.to.name && x.generation > h.generation }},
	{"the new primary writes", func(h *handover, x exchange) bool {
		return x.who == h.to.name && x.method == http.MethodPut && x.generation > h.generation
	}},
}

// The command, the backup's host and a follower are killed at each step of a switch and of a promotion, and two standbys are promoted
// at once. Repeating the command ends with exactly one primary, in the next generation, which has every acknowledged write.
func TestKillsAtEachStep(t *testing.T) {
	s := newStage(t, newS3(t))
	victims := []victim{theCommand | theHost | aFollower}
	if *apart {
		victims = []victim{theCommand, theHost, aFollower}
	}
	for _, planned := range []bool{true, false} {
		for _, step := range steps {
			for _, v := range victims {
				began := time.Now()
				h := &handover{stage: s, from: s.primary, to: s.standby, generation: s.generation(), planned: planned}
				h.run(step.is, v)
				t.Logf("planned %t, victims %03b, %s: %s", planned, v, step.name, time.Since(began).Round(time.Second))
			}
		}
	}
	s.promoteTwo()
}

func (h *handover) run(at func(*handover, exchange) bool, v victim) {
	l := h.startLoad(h.client, newLedger(), loadOptions{})
	l.awaitProgress()
	if !h.planned { // the old primary is alive, and would have a tail
		l.stop()
		h.awaitStored()
	}
	h.interrupt(at, v)
	must(h, errors.Join(h.from.StartAll(), h.to.StartAll()))
	await(h, "repeat the command", h.command)
	if h.changeRoles(); h.planned {
		l.awaitProgress()
		l.stop()
		h.awaitFollowing(h.from)
	} else {
		h.awaitReplaced(h.from)
		h.rejoin(h.from, "--discard-tail")
	}
	must(h, h.command(h.Context()))
	if got := h.stage.generation(); got != h.generation+1 {
		h.Fatalf("generation %d follows %d", got, h.generation)
	}
	h.settle("after the handover", l.ledger)
}

func (h *handover) command(ctx context.Context) error {
	if h.planned {
		return failure(labtest.Output(h.stage.command(ctx, []*site{h.from, h.to}, "site", "switch", h.to.name)))
	}
	return failure(labtest.Output(h.stage.command(ctx, nil, "site", "promote", h.to.name, "--yes", "--from", h.storage.url)))
}

// interrupt starts the command, and returns when the victims have been killed at a step.
func (h *handover) interrupt(at func(*handover, exchange) bool, v victim) {
	var backups []schedule.Status
	h.ask(&backups, h.from, "backup", "status")
	host, err := strconv.Atoi(backups[0].Host[1:])
	must(h, err)
	ctx, killCommand := context.WithCancel(h.Context())
	ended, struck := make(chan error, 1), make(chan struct{})
	var sprung atomic.Bool
	h.storage.trap.Store(new(trap(func(x exchange) bool {
		if sprung.Load() || !at(h, x) || sprung.Swap(true) {
			return false
		}
		if v&theCommand != 0 {
			killCommand()
		}
		if v&theHost != 0 {
			h.from.Member(host - 1).Kill()
		}
		if v&aFollower != 0 {
			h.to.Member(0).Kill()
		}
		close(struck)
		return true
	})))
	defer h.storage.trap.Store(nil)
	var running sync.WaitGroup
	running.Go(func() { ended <- h.command(ctx) })
	h.Cleanup(func() { // a command that is no victim goes on beside its repetition
		killCommand()
		running.Wait()
	})
	for limit := time.After(patience); ; {
		select {
		case <-struck:
			return
		case err := <-ended:
			if !sprung.Load() {
				must(h, err)
			}
		case <-limit:
			h.Fatal("the step has not come")
		}
	}
}

// promoteTwo holds the puts of two promotions until both have arrived.
func (s *stage) promoteTwo() {
	third := s.openSite(north, 1, "--standby-of", s.storage.url)
	must(s, third.StartAll())
	s.awaitFollowing(third)
	old, generation, rivals := s.primary, s.generation(), []*site{s.standby, third}
	old.KillAll()
	var arrived atomic.Int32
	both := make(chan struct{})
	s.storage.trap.Store(new(trap(func(x exchange) bool {
		if x.who == operator && x.method == http.MethodPut && !x.answered {
			if arrived.Add(1) == 2 {
				close(both)
			}
			select {
			case <-both:
			case <-time.After(patience):
			}
		}
		return false
	})))
	defer s.storage.trap.Store(nil)
	promote := func(flags ...string) []int {
		statuses := make([]int, len(rivals))
		var running sync.WaitGroup
		for i, x := range rivals {
			running.Go(func() {
				statuses[i] = exitStatus(failure(s.run(nil, append([]string{"site", "promote", x.name, "--yes"}, flags...)...)))
			})
		}
		running.Wait()
		return statuses
	}
	first := promote()
	winner := slices.Index(first, 0)
	if again := promote("--generation", fmt.Sprint(generation)); winner < 0 || first[1-winner] != exitConflict || !slices.Equal(first, again) {
		s.Fatalf("the promotions end with %v, and repeated with %v", first, again)
	}
	s.primary, s.standby = rivals[winner], rivals[1-winner]
	s.awaitPrimary()
	s.awaitFollowing(s.standby)
	must(s, old.StartAll())
	s.awaitReplaced(old)
	if got := s.generation(); got != generation+1 {
		s.Fatalf("generation %d follows %d", got, generation)
	}
	s.audit("after two promotions", newLedger(), s.observe(s.dial(old, s.standby, s.primary)), always)
}
