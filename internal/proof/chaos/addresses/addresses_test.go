//go:build proof

package addresses

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab/labtest"
)

const (
	patience = 90 * time.Second // bounds every wait
	writers  = 4
)

var (
	rounds = flag.Int("addresses.rounds", 1, "how often members restart")
	limit  = flag.Duration("addresses.limit", 0, "fail if a restart takes longer; 0 only prints the times")
	seed   = flag.Uint64("addresses.seed", 1, "seed of the members and addresses that are drawn")
	older  = flag.String("addresses.older", "", "program of an earlier release, which the first member runs")
)

func TestMain(m *testing.M) { labtest.Main(m) }

// Three members restart at addresses drawn from a pool of five, by SIGKILL and SIGTERM in turn. In every
// fifth round two of them swap their addresses. The grid is ready again each time, a client that was connected
// before goes on writing, and every acknowledged increment is counted once.
func TestMembersRestartAtOtherAddresses(t *testing.T) {
	l := labtest.Open(t, lab.Config{Members: 3, Spare: 2, DiskBytes: -1, Flags: []string{"--partitions", "6"}})
	if *older != "" {
		l.Member(0).Use(*older)
	}
	labtest.StartWhole(t, l)
	load := startLoad(t, l)
	random := rand.New(rand.NewPCG(*seed, 0))
	at := map[*lab.Member]int{l.Member(0): 0, l.Member(1): 1, l.Member(2): 2}
	for round := range *rounds {
		order := random.Perm(l.Members())
		moving := []*lab.Member{l.Member(order[0])}
		if round%5 == 0 {
			moving = append(moving, l.Member(order[1]))
		}
		signal := stop(t, l, moving, round%2 == 0)
		if len(moving) == 2 {
			at[moving[0]], at[moving[1]] = at[moving[1]], at[moving[0]]
		} else {
			for was, vacant := at[moving[0]], l.Vacant(); at[moving[0]] == was; {
				at[moving[0]] = vacant[random.IntN(len(vacant))]
			}
		}
		began, what := time.Now(), ""
		for _, m := range moving {
			l.Move(m, at[m])
			must(t, m.Start())
			what += fmt.Sprintf(" %s to %s", m.Name(), m.Addr())
		}
		must(t, l.AwaitWhole(t.Context()))
		took := time.Since(began)
		t.Logf("%2d %s%s: ready after %v", round+1, signal, what, took.Round(10*time.Millisecond))
		if *limit > 0 && took > *limit {
			t.Errorf("round %d took more than %v", round+1, *limit)
		}
		load.awaitProgress(t)
	}
	load.check(t)
}

// stop ends members, and returns the name of the signal.
func stop(t *testing.T, l *lab.Lab, members []*lab.Member, kill bool) string {
	t.Helper()
	if kill {
		l.Kill(members...)
		return "SIGKILL"
	}
	for _, m := range members {
		must(t, m.Stop())
	}
	return "SIGTERM"
}

type counter struct {
	ID string `grid:"id,key"`
	N  int64  `grid:"n"`
}

// counterLoad increments one counter per writer, through one client, and never repeats an increment.
type counterLoad struct {
	*labtest.Load
	counters *grid.Space[counter]
	tallies  [writers]struct{ acknowledged, unknown atomic.Int64 }
}

func startLoad(t *testing.T, l *lab.Lab) *counterLoad {
	t.Helper()
	counters, err := grid.OpenSpace[counter](t.Context(), labtest.Dial(t, l.Connect), "counters")
	must(t, err)
	c := &counterLoad{Load: labtest.NewLoad(t), counters: counters}
	for i := range writers {
		c.Repeat(5*time.Millisecond, func(int) error {
			_, err := c.counters.Change(t.Context(), strconv.Itoa(i), grid.Add("n", 1), grid.OrCreate())
			if err == nil {
				c.tallies[i].acknowledged.Add(1)
			} else if errors.Is(err, grid.ErrIndeterminate) {
				c.tallies[i].unknown.Add(1)
			}
			return nil
		})
	}
	c.awaitProgress(t)
	return c
}

// awaitProgress waits until every writer has made another increment.
func (c *counterLoad) awaitProgress(t *testing.T) {
	t.Helper()
	var before [writers]int64
	for i := range before {
		before[i] = c.tallies[i].acknowledged.Load()
	}
	await(t, "wait for the writers", func(context.Context) (err error) {
		for i := range before {
			if c.tallies[i].acknowledged.Load() == before[i] {
				err = cmp.Or(err, fmt.Errorf("writer %d is stuck", i))
			}
		}
		return err
	})
}

// check ends the load, and compares the counters with what the writers were told.
func (c *counterLoad) check(t *testing.T) {
	t.Helper()
	c.Stop()
	for i := range c.tallies {
		got, err := c.counters.Read(t.Context(), strconv.Itoa(i))
		must(t, err)
		acknowledged, unknown := c.tallies[i].acknowledged.Load(), c.tallies[i].unknown.Load()
		t.Logf("counter %d is %d: %d increments acknowledged, %d unknown", i, got.N, acknowledged, unknown)
		if got.N < acknowledged || got.N > acknowledged+unknown {
			t.Errorf("counter %d has lost or repeated increments", i)
		}
	}
}

var must, await = labtest.Must, labtest.AwaitWithin(patience)
