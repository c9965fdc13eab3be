//go:build proof

package transactions

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab/labtest"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
	"github.com/spacegrid/spacegrid/member"
)

const (
	members = 3
	// patience bounds every wait for a condition.
	patience = 90 * time.Second
	// requestTime bounds one request. It is longer than the members' own timeout, so their errors show.
	requestTime = 20 * time.Second
	// killPause is how long a whole cluster serves before its next leader is killed.
	killPause = 3 * time.Second
)

var (
	percent  = flag.Int("transactions.size", 0, "run at this percentage of the full size; 0 runs the short form")
	groups   = flag.Int("transactions.groups", members, "raft groups of the full form; 1 is the grid's default")
	resize   = flag.Bool("transactions.resize", false, "grow the default grid to five members and shrink it again, in the parts that allow it")
	released = flag.String("transactions.released", "", "the program of release 0.4.6")
)

// short reports whether this is the short form: reads and backups, which check no latency, at one percent.
func short() bool { return *percent <= 0 }

// sized scales a count or a duration of the full run.
func sized[N ~int | ~int64](full N) N { return max(1, full*N(max(*percent, 1))/100) }

func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == callerCommand {
		fmt.Fprintln(os.Stderr, runCaller(os.Args[2:]))
		os.Exit(1)
	}
	if len(os.Args) > 1 && os.Args[1] == memberCommand {
		os.Args = slices.Delete(os.Args, 1, 2)
		member.Main(busyUnit())
		return
	}
	redis.SetLogger(quietLog{})
	labtest.Main(m)
}

// quietLog discards the Redis client's reports of members that are down.
type quietLog struct{}

func (quietLog) Printf(context.Context, string, ...any) {}

// Transactions keep their guarantees under contention and faults. Each part has a grid of its own.
func TestTransactions(t *testing.T) {
	t.Run("reads", readsOfOneMoment)
	t.Run("backups", backupsOfOneMoment)
	if short() {
		return
	}
	t.Run("multi", multiBesideWriters)
	t.Run("killed_caller", killedCaller)
	if *resize {
		return
	}
	t.Run("cold_start", coldStart)
	t.Run("old_member", oldMember)
	t.Run("old_client", oldClient)
}

// stage is a grid of three member processes with data directories and Redis ports.
type stage struct {
	*lab.Lab
	clients int // handles dialed
}

// planStage returns a stage whose members are not started yet.
func planStage(t *testing.T) *stage {
	config := lab.Config{Members: members, Groups: *groups, DiskBytes: -1, Doors: true, Resizable: *resize}
	if oneGroup(t) {
		config.Groups = 0
	}
	return &stage{Lab: labtest.Open(t, config)}
}

// oneGroup reports whether a part runs with the default of a new grid. In the short form, one of the two does.
func oneGroup(t *testing.T) bool {
	return *groups == 1 || *resize || short() && strings.HasSuffix(t.Name(), "/backups")
}

func newStage(t *testing.T) *stage {
	s := planStage(t)
	s.start(t)
	return s
}

// start starts the members that do not run, and waits until all replicas vote.
func (s *stage) start(t *testing.T) {
	labtest.StartWhole(t, s.Lab)
}

// resize is labtest.Resize for this stage.
func (s *stage) resize(t *testing.T) (resizing func() bool) { return labtest.Resize(t, s.Lab) }

// dial returns a new remote handle, which is closed with the test.
func (s *stage) dial(t *testing.T) *grid.Grid {
	s.clients++
	return labtest.Dial(t, func(ctx context.Context) (*grid.Grid, error) { return s.Dial(ctx, s.clients, -1) })
}

// redis returns a client of one member's Redis port. It never retries, so every error shows.
func (s *stage) redis(t *testing.T, member int) *redis.Client {
	c := redis.NewClient(&redis.Options{
		Addr: s.Door("resp", member%s.Members()), MaxRetries: -1, DialerRetries: 1, ReadTimeout: requestTime, PoolSize: 32, DisableIdentity: true,
	})
	t.Cleanup(func() { c.Close() })
	return c
}

// killLeaders kills the member that leads the most groups and starts it again, until l stops. It
// returns the count of the kills.
func (s *stage) killLeaders(l *load) *atomic.Int64 {
	var kills atomic.Int64
	l.Go(func() {
		for backoff.Pause(l.Running(), killPause) {
			ctx := l.t.Context()
			leader, err := s.AwaitBusiest(ctx)
			if err != nil {
				l.t.Error(err)
				return
			}
			leader.Kill()
			kills.Add(1)
			err = lab.Poll(ctx, patience, "every group has a new leader", s.Led)
			if err := errors.Join(err, leader.Start(), s.AwaitWhole(ctx)); err != nil {
				l.t.Error(err)
				return
			}
		}
	})
	return &kills
}

// load is a background load whose steps are requests.
type load struct {
	*labtest.Load
	t *testing.T
}

func newLoad(t *testing.T) *load { return &load{labtest.NewLoad(t), t} }

// repeat is Repeat with requestTime for each step.
func (l *load) repeat(pause time.Duration, step func(context.Context) error) {
	l.Repeat(pause, func(int) error {
		ctx, cancel := context.WithTimeout(l.t.Context(), requestTime)
		defer cancel()
		return step(ctx)
	})
}

// longest keeps the maximum of durations that several goroutines measure.
type longest struct{ ns atomic.Int64 }

func (l *longest) since(began time.Time) {
	d := int64(time.Since(began))
	for old := l.ns.Load(); d > old && !l.ns.CompareAndSwap(old, d); old = l.ns.Load() {
	}
}

func (l *longest) milliseconds() int64 { return time.Duration(l.ns.Load()).Milliseconds() }

var must, await, run = labtest.Must, labtest.AwaitWithin(patience), labtest.Run

// value returns a function that ends the test at an error, so that a call can be its only argument.
func value[T any](v T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		must(t, err)
		return v
	}
}

// figure logs a field of the closing line of make transactions.
func figure[N ~int | ~int64](t *testing.T, name string, n N) {
	t.Helper()
	t.Logf("figure %s %d", name, n)
}
