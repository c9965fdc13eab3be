//go:build proof && linux

package bench

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/spacegrid/spacegrid/internal/admin/manage"
	"github.com/spacegrid/spacegrid/internal/proof/binarytest"
	"github.com/spacegrid/spacegrid/internal/proof/postgrestest"
	"github.com/spacegrid/spacegrid/internal/status/scale"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
	"github.com/spacegrid/spacegrid/internal/sys/ports"
)

var appResize = flag.Bool("app.resize", false, "run TPC-C while its grid grows and shrinks under kills, which takes minutes")

const (
	resizeFew, resizeMany = 3, 9
	// resizeKills is the number of kills in each direction, and resizeKillGap the time from one until the next may follow.
	resizeKills, resizeKillGap = 4, 5 * time.Second
	// resizeDowntime is how long a killed member stays away, which is long enough for an election.
	resizeDowntime = 2 * time.Second
	// resizeThinkTime lies between the requests of a connection, so that the copies get processor time too.
	resizeThinkTime = 200 * time.Millisecond
	resizePoll      = 100 * time.Millisecond
	resizeTimeout   = 5 * time.Minute // of one step
	// resizeServed is the number of requests that a grid of each size must answer.
	resizeServed = 300
)

// TPC-C on routed tables runs while three members in one group become nine in three groups, and three again. In both
// directions, members are killed while data is copied. In the end TPC-C's conditions hold in the tables, which have what was
// acknowledged and equal the grid.
func TestTPCCSurvivesResizing(t *testing.T) {
	if !*appResize {
		t.Skip("it takes minutes: make growth-tpcc")
	}
	postgrestest.Need(t)
	cfg, err := AppConfig{
		Program: binarytest.Path(t), Workloads: []string{"tpcc-routed"}, Sides: []string{thisBuild}, Members: []int{resizeFew},
		Groups: scale.Fewest, Partitions: 12, Warehouses: 12, Scale: 0.05, Load: Load{Clients: 24},
	}.withDefaults()
	r := &resizeTrial{t: t, appTrial: &appTrial{appCell: cfg.cells()[0]}}
	t.Cleanup(r.end)
	r.must(err)
	r.must(r.start(t.Context(), 0))
	r.grid = r.servers.(*appGrid)
	r.must(manage.Set(t.Context(), r.grid.client, scale.Settings{GrowAfter: "1s", ShrinkAfter: "1s"}))
	joiners := r.planJoiners()

	ctx, stop := r.offerConstantly()
	r.awaitRequests(ctx)
	for _, m := range joiners {
		r.must(r.grid.startMember(m))
	}
	r.resize(ctx, resizeMany, nil)
	r.awaitRequests(ctx)
	r.resize(ctx, resizeFew, joiners)
	r.awaitRequests(ctx)
	r.must(stop())
	r.verify()
}

// resizeTrial is a trial whose members come and go.
type resizeTrial struct {
	*appTrial
	t        *testing.T
	grid     *appGrid
	answered atomic.Int64
}

func (r *resizeTrial) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r *resizeTrial) end() {
	if r.t.Failed() && r.grid != nil {
		for _, p := range r.grid.processes {
			r.t.Logf("%s: %s", p.Name(), p.Tail())
		}
	}
	r.must(r.close())
}

func (r *resizeTrial) planJoiners() []*appMember {
	plans, err := planMembers(r.t.Context(), resizeMany)
	r.must(err)
	routes, err := ports.Free(r.t.Context(), resizeMany)
	r.must(err)
	first := r.grid.started[0]
	for i := resizeFew; i < resizeMany; i++ {
		plans[i].Seeds, plans[i].Expect = append([]string{first.Gossip}, first.Seeds...), resizeFew
		r.grid.started = append(r.grid.started, &appMember{Member: plans[i], routes: routes[i]})
	}
	return r.grid.started[resizeFew:]
}

// offerConstantly sends requests until stop is called, which waits for the last responses. A connection that fails goes to
// any other member. ctx ends at a response that the application may not give.
func (r *resizeTrial) offerConstantly() (ctx context.Context, stop func() error) {
	r.must(r.connect(r.t.Context()))
	ctx, cancel := context.WithCancel(r.t.Context())
	load, ctx := errgroup.WithContext(ctx)
	var stopped atomic.Bool
	for _, conn := range r.conns {
		conn.Server = func() string { return r.grid.started[rand.IntN(resizeMany)].routes }
		load.Go(func() error {
			for !stopped.Load() && backoff.Pause(ctx, rand.N(2*resizeThinkTime)) {
				if err := conn.Do(ctx); err != nil {
					return err
				}
				r.answered.Add(1)
			}
			return nil
		})
	}
	r.t.Cleanup(func() { _ = load.Wait() }) // stop or await has reported it
	return ctx, func() error {
		stopped.Store(true)
		defer time.AfterFunc(resizeTimeout, cancel).Stop()
		return load.Wait()
	}
}

// await polls until pending returns nil.
func (r *resizeTrial) await(ctx context.Context, pending func(context.Context) error) {
	r.t.Helper()
	ctx, cancel := context.WithTimeout(ctx, resizeTimeout)
	defer cancel()
	for err := pending(ctx); err != nil; err = pending(ctx) {
		if !backoff.Pause(ctx, resizePoll) {
			r.t.Fatal(errors.Join(context.Cause(ctx), err))
		}
	}
}

func (r *resizeTrial) awaitRequests(ctx context.Context) {
	want := r.answered.Load() + resizeServed
	r.await(ctx, func(context.Context) error {
		if got := r.answered.Load(); got < want {
			return fmt.Errorf("%d of %d requests are answered", got, want)
		}
		return nil
	})
}

// resize tells some members to leave, and returns when the grid has settled with a number of members. Meanwhile it kills.
func (r *resizeTrial) resize(ctx context.Context, members int, leaving []*appMember) {
	began, before := time.Now(), r.answered.Load()
	var kills int
	var lastKill time.Time
	r.await(ctx, func(ctx context.Context) error {
		s, err := manage.Status(ctx, r.grid.client)
		if err != nil {
			return err
		}
		if s.Settled && len(s.Members) == members && len(s.Groups) == members/resizeFew {
			return nil
		}
		for _, m := range leaving {
			if slices.ContainsFunc(s.Members, func(x scale.Member) bool { return x.Name == m.Name && x.State == scale.Active }) {
				err = errors.Join(err, manage.Member(ctx, r.grid.client, manage.Leave, m.Name, false))
			}
		}
		if kills < resizeKills && time.Since(lastKill) > resizeKillGap && r.killDuringCopy(ctx, s, kills) {
			kills, lastKill = kills+1, time.Now()
		}
		return errors.Join(fmt.Errorf("want %d members, and the status is %+v", members, s), err)
	})
	r.t.Logf("%d members after %v, %d kills and %d requests", members, time.Since(began).Round(time.Second), kills, r.answered.Load()-before)
	if kills < 2 {
		r.t.Errorf("only %d kills have met a copy", kills)
	}
}

// killDuringCopy kills and restarts a member if a partition is moving, and reports whether it has. The victims are in turn the
// leader of the source, a follower of the target, the leader of the target, and the leader of group 1, which feeds the sink.
func (r *resizeTrial) killDuringCopy(ctx context.Context, s *scale.Status, turn int) bool {
	at := slices.IndexFunc(s.Copies, func(c scale.Copy) bool { return c.Partition != nil })
	if at < 0 {
		return false
	}
	move := s.Copies[at]
	group, leads := []int{move.From, move.Group, move.Group, 1}[turn], turn != 1
	for _, x := range s.Members {
		if !slices.Contains(x.Replicas, group) || slices.Contains(x.Leads, group) != leads {
			continue
		}
		r.t.Logf("kill %s, which leads %v, while partition %d moves from group %d to %d", x.Name, x.Leads, *move.Partition, move.From, move.Group)
		m := r.grid.started[slices.IndexFunc(r.grid.started, func(m *appMember) bool { return m.Name == x.Name })]
		m.process.Kill()
		backoff.Pause(ctx, resizeDowntime)
		r.must(r.grid.startMember(m))
		return true
	}
	return false
}

// verify compares the tables with TPC-C's conditions, with the responses and with the grid.
func (r *resizeTrial) verify() {
	ctx, cancel := context.WithTimeout(r.t.Context(), resizeTimeout)
	defer cancel()
	r.must(r.grid.drain(ctx))
	r.must(r.check(ctx))
	tables, err := r.grid.client.VerifyReader(ctx, r.grid.unit)
	r.must(err)
	var rows, retries int64
	for _, c := range tables {
		if rows += c.Compared; c.Compared == 0 || c.Missing+c.Extra+c.Different+c.Changing > 0 {
			r.t.Errorf("the table and the space differ: %+v", c)
		}
	}
	if len(tables) != 9 {
		r.t.Errorf("%d of the nine tables were compared", len(tables))
	}
	for _, conn := range r.conns {
		retries += conn.Retries
	}
	r.t.Logf("%d requests, %d retries, %d conditions, %d rows compared", r.answered.Load(), retries, len(r.users.Conditions()), rows)
}
