//go:build proof

package replay

import (
	"errors"
	"flag"
	"hash/crc32"
	"math/rand/v2"
	"testing"

	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab/labtest"
)

// In a long run, one round in sizePeriod is near a limit.
const sizePeriod = 40

var (
	seed        = flag.Uint64("replay.seed", 1, "the seed of the requests")
	total       = flag.Int("replay.commands", 0, "the least number of commands to compare, over all grids")
	onlyRound   = flag.Int("replay.round", -1, "run only the round with this number")
	maxFailures = flag.Int("replay.failures", 3, "a grid's run ends after this many failed rounds")
	grow        = flag.Bool("replay.grow", false, "also run a grid that grows to 4, 6 and 9 members, and shrinks again")
	founder     = flag.String("replay.founder", "", "the program of an earlier release, which founds one more grid")
)

var layouts = []layout{
	{name: "one_member", share: 45, rounds: 35, sizes: 8, members: 1, groups: 1},
	{name: "secured", share: 12, rounds: 7, members: 1, groups: 3, secured: true},
	{name: "one_group", share: 3, rounds: 7, members: 3},
	{name: "one_group_faults", share: 1, rounds: roundsPerFault, members: 3, faults: true},
	{name: "three_groups", share: 7, rounds: 14, members: 3, groups: 3},
	{name: "faults", share: 2, rounds: 3 * roundsPerFault, members: 3, groups: 3, faults: true},
	{name: "level_6", share: 12, rounds: 35, members: 1, groups: 1, archive: "1d9831c"},
	{name: "level_11", share: 18, rounds: 7, sizes: 1, members: 1, groups: 1, archive: "427538a1"},
}

func TestMain(m *testing.M) { labtest.Main(m) }

// Whatever clients send at once, the replies and the final keys are those of a serial run on redis-server.
func TestReplay(t *testing.T) {
	for _, l := range layouts {
		t.Run(l.name, l.run)
	}
	if *total > 0 { // a cycle takes too long for the short form
		l := layout{name: "resize", share: 1, rounds: roundsPerFault, members: 3, faults: true, resizes: true}
		t.Run(l.name, l.run)
	}
	if *grow {
		l := layout{name: "grow", share: 1, rounds: roundsPerFault, members: 3, faults: true, resizes: true, growsTo: lab.GrowthSizes()}
		t.Run(l.name, l.run)
	}
	if *founder != "" {
		l := layout{name: "founded", share: 10, rounds: 35, members: 3, groups: 3, founded: true}
		t.Run(l.name, l.run)
	}
}

func (l layout) run(t *testing.T) {
	m, s := startModel(t), startStage(t, l)
	injector := faultInjector{stage: s}
	defer injector.running.Wait()
	resizing := labtest.Resize(t, s.lab)
	var sum tally
	for n := max(*onlyRound, 0); sum.failed < *maxFailures && (n == *onlyRound || n < l.rounds || sum.outcomes[done] < *total*l.share/100 || resizing()); n++ {
		r, midway := l.newRound(s, n), func() {}
		if l.faults {
			midway = injector.forRound(n)
		}
		s.play(r, midway)
		sum.judge(s, r, m)
		if *onlyRound >= 0 {
			return
		}
		if n >= l.rounds-1 && (sum.undecided > 2+sum.rounds/10 || sum.empty > sum.rounds/2) {
			t.Error("too many rounds are undecided, or were mostly refused")
			break
		}
	}
	t.Logf("level %d: %d rounds, %d failed, %d undecided; %d commands compared (%d concurrent, %d near limits), %d without effect, %d of unknown outcome",
		s.level, sum.rounds, sum.failed, sum.undecided, sum.outcomes[done], sum.concurrent, sum.sized, sum.outcomes[refused], sum.outcomes[unknown])
}

// newRound draws a round. It depends only on the seed, the grid and the number.
func (l layout) newRound(s *stage, n int) *round {
	r := &round{number: n, level: s.level, faults: l.faults, db: s.databases[n%len(s.databases)]}
	random := rand.New(rand.NewPCG(*seed, uint64(crc32.ChecksumIEEE([]byte(l.name)))<<32|uint64(n)))
	switch {
	case l.faults:
	case n < l.sizes:
		r.size = sizes[n]
	case n >= l.rounds && n%sizePeriod == 0:
		r.size = sizes[random.IntN(len(sizes))]
	}
	if r.size != (size{}) && r.db == limited { // the values would not fit
		r.db = partitioned
	}
	r.plan(random)
	return r
}

// tally counts the rounds of a grid and their commands.
type tally struct {
	rounds, failed, undecided int
	empty                     int // rounds in which most commands did not succeed
	outcomes                  [unknown + 1]int
	concurrent, sized         int
}

func (sum *tally) judge(s *stage, r *round, m *model) {
	t := s.t
	sum.rounds++
	h, err := r.check(m)
	switch {
	case errors.Is(err, errUndecided):
		sum.undecided++
		t.Logf("%v: %v", r, err)
		return
	case err != nil:
		sum.failed++
		t.Errorf("-run %s -replay.seed=%d -replay.round=%d\n%v: %v%s", t.Name(), *seed, r.number, r, err, s.reduce(r, m))
	}
	for o, n := range h.outcomes {
		sum.outcomes[o] += n
	}
	if h.outcomes[done] < h.outcomes[refused]+h.outcomes[unknown] {
		sum.empty++
	}
	if len(r.writers) > 1 {
		sum.concurrent += h.outcomes[done]
	} else if r.size != (size{}) {
		sum.sized += h.outcomes[done]
	}
}
