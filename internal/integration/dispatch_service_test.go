package integration_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/internal/service/dispatch"
	"github.com/spacegrid/spacegrid/processingunit"
)

type item struct {
	Name string `grid:"name,key"`
	N    int    `grid:"n"`
}

// ask tells the services of the tests what to do.
type ask struct {
	Do   string        `grid:"do"`
	Wait time.Duration `grid:"wait"`
}

var (
	once       = processingunit.Service[ask, string]{Unit: "shop", Name: "once"}
	idempotent = processingunit.Service[ask, string]{Unit: "shop", Name: "again", Idempotent: true}
	sell       = processingunit.Method[item, int]{Unit: "shop", Name: "sell"}
	errSoldOut = processingunit.Refusal("sold-out")
)

func mustGet[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// shop makes instances of one unit, and records where its calls begin.
type shop struct {
	config processingunit.Config
	extend func(name string, u *processingunit.Unit)

	mu    sync.Mutex
	begun []string
}

func (s *shop) unit(name string) *processingunit.Unit {
	u := processingunit.NewWith("shop", s.config)
	sales := processingunit.Space[item](u, "sales")
	sell.Handle(u, func(ctx context.Context, tx *grid.Tx, i item) (int, error) {
		if i.Name == "nested" {
			_, err := once.Call(ctx, u.Grid(), ask{})
			return 0, err
		}
		i, err := sales.In(tx).Change(i.Name, grid.Add("n", 1), grid.OrCreate())
		return i.N, err
	})
	serve := func(ctx context.Context, a ask) (answer string, err error) {
		s.begin(name)
		switch answer = name; a.Do {
		case "refuse":
			return "", fmt.Errorf("no tea: %w", errSoldOut)
		case "fail":
			return "", errors.New("the partner is down")
		case "unavailable":
			return "", grid.ErrUnavailable
		case "panic":
			panic("boom")
		case "large":
			return strings.Repeat("x", 1<<20), nil
		case "id":
			return processingunit.RequestID(ctx), nil
		case "hang":
			time.Sleep(a.Wait)
			return name, nil
		case "sell":
			n, err := sell.CallOnce(ctx, u.Grid(), processingunit.RequestID(ctx), item{Name: "tea"})
			if answer = fmt.Sprint(name, " sold ", n); err != nil {
				return "", err
			}
		}
		select {
		case <-time.After(a.Wait):
			return answer, nil
		case <-ctx.Done():
			return "", ctx.Err()
		}
	}
	once.Handle(u, serve)
	idempotent.Handle(u, serve)
	if s.extend != nil {
		s.extend(name, u)
	}
	return u
}

func (s *shop) begin(name string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.begun = append(s.begun, name)
}

// runs returns the instances on which calls have begun since it was last called.
func (s *shop) runs() (names []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	names, s.begun = s.begun, nil
	return names
}

func (s *shop) onMembers(t *testing.T, c *gridtest.Cluster, members ...int) {
	for _, i := range members {
		mustGet(0, s.unit(c.Name(i)).Deploy(t.Context(), c.Member(i)))
	}
}

// worker returns once the worker is listed. A request to stop closes its handle.
func (s *shop) worker(t *testing.T, c *gridtest.Cluster, name string) *grid.Grid {
	g := c.Dial()
	g.Host().Dispatcher().Identify(dispatch.Identity{Name: name, Revision: "r1", Stop: func() { go g.Close() }})
	mustGet(0, s.unit(name).DeployWorkers(t.Context(), g))
	c.Await(name+" is listed", func() bool { return instance(t, g, name).State != "" })
	return g
}

func load(t *testing.T, g *grid.Grid) dispatch.Load {
	return mustGet(g.Host().Dispatcher().Loads(t.Context())).Units["shop"]
}

func instance(t *testing.T, g *grid.Grid, name string) dispatch.Instance {
	for _, in := range load(t, g).Instances {
		if in.Name == name {
			return in
		}
	}
	return dispatch.Instance{}
}

// kill ends a worker's calls and its connection without a goodbye.
func kill(g *grid.Grid) { g.Host().Dispatcher().Abort() }

// callers runs n concurrent calls, and counts their answers and errors by text.
func callers(n int, call func() (string, error)) map[string]int {
	var mu sync.Mutex
	var wg sync.WaitGroup
	outcomes := map[string]int{}
	for range n {
		wg.Go(func() {
			answer, err := call()
			switch {
			case errors.Is(err, grid.ErrIndeterminate):
				answer = "indeterminate"
			case errors.Is(err, grid.ErrUnavailable):
				answer = "unavailable"
			case err != nil:
				answer = err.Error()
			}
			mu.Lock()
			defer mu.Unlock()
			outcomes[answer]++
		})
	}
	wg.Wait()
	return outcomes
}

func expect(t *testing.T, what string, got any, want string) {
	t.Helper()
	if fmt.Sprint(got) != want {
		t.Errorf("%s: %v, want %s", what, got, want)
	}
}

// TestOutcomesAreTheSameEverywhere: a caller gets the same errors from a member and from a worker, and each
// says whether the call may have taken effect. The instances count them.
func TestOutcomesAreTheSameEverywhere(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		ctx, s := t.Context(), &shop{config: processingunit.Config{Timeout: time.Second}}
		s.onMembers(t, c, 0)
		for _, on := range []string{"m1", "w"} {
			if on == "w" {
				s.worker(t, c, on)
			}
			for _, g := range []*grid.Grid{c.Member(0), c.Dial()} {
				fails := func(err error, text string, kinds ...error) {
					t.Helper()
					for _, kind := range kinds {
						if !errors.Is(err, kind) {
							t.Errorf("on %s: %v is not %v", on, err, kind)
						}
					}
					if err == nil || !strings.Contains(err.Error(), text) || len(kinds) == 0 && !errors.As(err, new(*grid.HandlerError)) {
						t.Errorf("on %s: %v, want a refusal with %q", on, err, text)
					}
				}
				errorOf := func(_ any, err error) error { return err }
				expect(t, "the instance", mustGet(once.Call(ctx, g, ask{})), on)
				expect(t, "the id", mustGet(once.CallOnce(ctx, g, "order-1", ask{Do: "id"})), "order-1")
				fails(errorOf(once.Call(ctx, g, ask{Do: "refuse"})), "no tea", errSoldOut)
				fails(errorOf(once.Call(ctx, g, ask{Do: "fail"})), "the partner is down")
				fails(errorOf(once.Call(ctx, g, ask{Do: "large"})), "has run, but its response")
				fails(errorOf(once.Call(ctx, g, ask{Do: "unavailable"})), "no member")
				fails(errorOf(idempotent.Call(ctx, g, ask{Do: "unavailable"})), "safe to retry", grid.ErrUnavailable)
				fails(errorOf(once.Call(ctx, g, ask{Do: "panic"})), "boom", processingunit.Refusal("panic"))
				fails(errorOf(idempotent.Call(ctx, g, ask{Wait: time.Hour})), "more than 1s", grid.ErrIndeterminate, processingunit.Refusal("timeout"))
				fails(errorOf(g.Call(ctx, "shop", "once", nil, []byte{0xc3})), "malformed request")
				fails(errorOf(g.Call(ctx, "shop", "typo", nil, nil)), `"typo"`, grid.ErrUnknownHandler)
				fails(errorOf(g.Call(ctx, "shop", "sell", nil, nil)), "is a method", grid.ErrInvalid)
				fails(errorOf(g.Call(ctx, "shop", "once", nil, make([]byte, 1<<20+1))), "1 MiB", grid.ErrTooLarge)
				fails(errorOf(once.CallOnce(ctx, g, strings.Repeat("x", 1025), ask{})), "too long", grid.ErrInvalid)
				fails(errorOf(sell.Call(ctx, g, item{Name: "nested"})), "outside of its transaction")
			}
			time.Sleep(time.Second)
			expect(t, "the counts of "+on, fmt.Sprintf("%+v", instance(t, c.Member(0), on).Calls), "{Completed:4 Refused:4 Failed:8 Panicked:2 TimedOut:2}")
		}
	})
}

// TestOneMemberUsesAllInstances: its own workers come first, and take turns. With more calls it uses its own
// slots and those of the other members and their workers. Beyond those, calls queue up to Waiting and the
// rest are refused at once.
func TestOneMemberUsesAllInstances(t *testing.T) {
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		ctx, g, s := t.Context(), c.Member(0), &shop{config: processingunit.Config{Runs: 2, Waiting: 20}}
		s.onMembers(t, c, 0, 1, 2)
		attached := map[string]int{}
		for i := range 6 {
			name := fmt.Sprint("w", i)
			attached[instance(t, s.worker(t, c, name), name).Member]++
		}
		expect(t, "workers by member", attached, "map[m1:2 m2:2 m3:2]")
		first, second := mustGet(once.Call(ctx, g, ask{})), mustGet(once.Call(ctx, g, ask{}))
		if first == second || instance(t, g, first).Member != "m1" || !instance(t, g, first).Worker || !instance(t, g, second).Worker {
			t.Errorf("calls without load ran on %s and %s", first, second)
		}

		slow := func() (string, error) { return once.Call(ctx, g, ask{Wait: time.Second}) }
		expect(t, "18 calls", callers(18, slow), "map[m1:2 m2:2 m3:2 w0:2 w1:2 w2:2 w3:2 w4:2 w5:2]")
		time.Sleep(4 * time.Second)
		s.runs()
		began := time.Now()
		expect(t, "refused of 45 calls", callers(45, slow)["unavailable"], "7")
		expect(t, "runs", len(s.runs()), "38")
		expect(t, "rounds of a second", time.Since(began).Round(time.Second), "3s")
	})
}

// TestACallThatWaitsTooLongIsNotRun: it fails as unavailable, in time for a remote caller to learn that. Code
// that has timed out keeps its slot until it returns.
func TestACallThatWaitsTooLongIsNotRun(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		g, s := c.Dial(), &shop{config: processingunit.Config{Runs: 1, Timeout: time.Second}}
		s.worker(t, c, "w")
		call := func(a ask) map[string]int {
			return callers(1, func() (string, error) { return once.Call(t.Context(), g, a) })
		}
		expect(t, "a call that hangs", call(ask{Do: "hang", Wait: 8 * time.Second}), "map[indeterminate:1]")
		expect(t, "the next call", call(ask{}), "map[unavailable:1]")
		expect(t, "a call that waits until the code has returned", call(ask{}), "map[w:1]")
		expect(t, "runs", s.runs(), "[w w]")
	})
}

// TestAtMostOnceUnlessIdempotent: a call whose worker or member dies is not run again. An idempotent one is,
// with the same request id, so what it does through CallOnce happens once.
func TestAtMostOnceUnlessIdempotent(t *testing.T) {
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		g, s := c.Dial(), &shop{}
		s.onMembers(t, c, 0, 1, 2)
		// during calls a service, and calls strike with the instance on which it has begun.
		during := func(service processingunit.Service[ask, string], g *grid.Grid, strike func(on string)) (outcome map[string]int) {
			var wg sync.WaitGroup
			wg.Go(func() {
				outcome = callers(1, func() (string, error) { return service.Call(t.Context(), g, ask{Do: "sell", Wait: time.Second}) })
			})
			time.Sleep(500 * time.Millisecond)
			strike(s.runs()[0])
			wg.Wait()
			return outcome
		}
		memberOf := func(name string) int { return int(name[1] - '1') }

		w := s.worker(t, c, "w")
		expect(t, "a call whose worker dies", during(once, c.Member(memberOf(instance(t, g, "w").Member)), func(string) { kill(w) }), "map[indeterminate:1]")
		expect(t, "further runs", s.runs(), "[]")
		w = s.worker(t, c, "w")
		member := instance(t, g, "w").Member
		expect(t, "an idempotent one", during(idempotent, c.Member(memberOf(member)), func(string) { kill(w) }), "map["+member+" sold 2:1]")
		s.runs()

		var dead int
		strike := func(on string) {
			dead = memberOf(on)
			c.Kill(dead)
		}
		if outcome := fmt.Sprint(during(idempotent, g, strike)); !strings.HasSuffix(outcome, " sold 3:1]") {
			t.Errorf("an idempotent call whose member dies: %s", outcome)
		}
		s.runs()
		c.Start(dead)
		c.Ready()
		s.onMembers(t, c, dead)
		expect(t, "a call whose member dies", during(once, g, strike), "map[indeterminate:1]")
		expect(t, "further runs", s.runs(), "[]")
	})
}

// busy keeps n callers calling until stop, which returns their errors.
func busy(t *testing.T, g *grid.Grid, n int) (stop func() []error) {
	ctx, cancel := context.WithCancel(t.Context())
	errs := make([]error, n)
	var wg sync.WaitGroup
	for i := range n {
		wg.Go(func() {
			for ctx.Err() == nil && errs[i] == nil {
				_, errs[i] = once.Call(t.Context(), g, ask{Wait: 200*time.Millisecond + time.Duration(i)*time.Millisecond})
			}
		})
	}
	return func() []error {
		cancel()
		wg.Wait()
		return errs
	}
}

// TestInstancesDrainWhenTheyStop: no call fails while workers are stopped and a member closes. Each runs its
// OnStop hook after its last call, with the grid still open.
func TestInstancesDrainWhenTheyStop(t *testing.T) {
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		ctx, g, s := t.Context(), c.Dial(), &shop{config: processingunit.Config{Runs: 2}}
		s.extend = func(name string, u *processingunit.Unit) {
			stopped := processingunit.Space[item](u, "stopped")
			u.OnStop(func(ctx context.Context) {
				var running int64
				for _, task := range u.Grid().Host().Status() {
					running += task.Running
				}
				stopped.Write(ctx, item{name, int(running)})
			})
		}
		s.onMembers(t, c, 0, 1, 2)
		for _, name := range []string{"a", "b", "c", "stays"} {
			s.worker(t, c, name)
		}
		stop, d := busy(t, g, 16), g.Host().Dispatcher()
		for _, name := range []string{"a", "b", "c"} {
			time.Sleep(330 * time.Millisecond)
			mustGet(0, d.StopWorker(ctx, name))
			c.Await(name+" has left", func() bool { return instance(t, g, name).State == "" })
		}
		if err := d.StopWorker(ctx, "a"); !errors.Is(err, grid.ErrNotFound) {
			t.Errorf("stopping a worker that has left: %v", err)
		}
		member := instance(t, g, "stays").Member
		mustGet(0, c.Member(int(member[1]-'1')).Close())
		c.Await("the worker has another member", func() bool { return instance(t, g, "stays").State == dispatch.Ready })
		if err := errors.Join(stop()...); err != nil {
			t.Error(err)
		}
		stopped := mustGet(grid.OpenSpace[item](ctx, g, "stopped"))
		for _, name := range []string{"a", "b", "c", member} {
			if i, err := stopped.Read(ctx, name); err != nil || i.N != 0 {
				t.Errorf("the hook of %s saw %d calls: %v", name, i.N, err)
			}
		}
	})
}

// TestWorkersFollowTheMembers: they attach again when their member dies, and spread out when it is back.
// Members need not have the unit.
func TestWorkersFollowTheMembers(t *testing.T) {
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		g, s := c.Dial(), &shop{}
		s.worker(t, c, "w0")
		for i := range 3 {
			expect(t, "through "+c.Name(i), mustGet(once.Call(t.Context(), c.Member(i), ask{})), "w0")
		}
		s.worker(t, c, "w1")
		s.worker(t, c, "w2")
		spread := func() string {
			by := map[string]int{}
			for _, in := range load(t, g).Instances {
				by[in.Member]++
			}
			return fmt.Sprint(by)
		}
		c.Kill(0)
		c.Await("all are attached again", func() bool { return spread() == "map[m2:2 m3:1]" || spread() == "map[m2:1 m3:2]" })
		expect(t, "missing", mustGet(g.Host().Dispatcher().Loads(t.Context())).Missing, "[m1]")
		stop := busy(t, g, 3)
		c.Start(0)
		c.Await("one has moved back", func() bool {
			time.Sleep(time.Second)
			return spread() == "map[m1:1 m2:1 m3:1]"
		})
		if err := errors.Join(stop()...); err != nil {
			t.Error(err)
		}
	})
}

// TestOnlyReadyWorkersGetCalls: not before their views are loaded and OnReady has returned, nor while their
// own check fails, they are silent or their views are stale.
func TestOnlyReadyWorkersGetCalls(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		ctx, g, s := t.Context(), c.Member(0), &shop{}
		s.onMembers(t, c, 0)
		mustGet(mustGet(grid.OpenView[item](ctx, g, "prices", grid.ViewOptions{})).Space().Write(ctx, item{"tea", 3}))
		var mu sync.Mutex
		var health error
		errHang := errors.New("hang")
		setHealth := func(err error) {
			mu.Lock()
			health = err
			mu.Unlock()
			time.Sleep(1100 * time.Millisecond)
		}
		s.extend = func(_ string, u *processingunit.Unit) {
			prices := processingunit.View[item](u, "prices", grid.ViewOptions{MaxStale: 2 * time.Second})
			u.OnReady(func(ctx context.Context) error {
				time.Sleep(time.Second)
				expect(t, "before the worker is ready", mustGet(once.Call(ctx, g, ask{})), "m1")
				expect(t, "its readiness", u.Grid().Host().Ready(), "unit shop is being deployed")
				_, err := prices.Read(ctx, "tea")
				return err
			})
			u.ReadyIf(func(context.Context) error {
				mu.Lock()
				err := health
				mu.Unlock()
				if errors.Is(err, errHang) {
					time.Sleep(3 * time.Second)
					return nil
				}
				return err
			})
		}
		w := s.worker(t, c, "w")
		is := func(want string) {
			t.Helper()
			expect(t, "state, and where a call runs", fmt.Sprint(instance(t, g, "w").State, " ", mustGet(once.Call(ctx, g, ask{}))), want)
		}
		is("ready w")
		setHealth(errors.New("no database"))
		is("unready m1")
		expect(t, "readiness", w.Host().Ready(), "unit shop: no database")
		setHealth(nil)
		is("ready w")
		setHealth(errHang)
		setHealth(nil)
		is("unready m1")
		c.Await("the check has returned", func() bool { return instance(t, g, "w").State == dispatch.Ready })

		c.Isolate(0)
		time.Sleep(1100 * time.Millisecond)
		is("silent m1")
		time.Sleep(2 * time.Second)
		expect(t, "readiness", w.Host().Ready(), `unit shop: the view of space "prices" is older than 2s`)
		c.Heal()
		c.Await("it is back", func() bool { return instance(t, g, "w").State == dispatch.Ready })
		is("ready w")
	})
}

// TestAnAnswerWaitsForASecondCopy: when a caller has its answer, another process has the call's eventual
// writes. A worker that is cut off still answers after 100 ms, and a call without writes does not wait.
func TestAnAnswerWaitsForASecondCopy(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		ctx, g, s := t.Context(), c.Member(0), &shop{}
		var u *processingunit.Unit
		s.extend = func(_ string, unit *processingunit.Unit) {
			u = unit
			addVisits(u)
		}
		s.worker(t, c, "w")
		visits := mustGet(grid.OpenEventual[item](ctx, g, "visits"))
		c.Slow(0, 20*time.Millisecond)
		took := func(method string) time.Duration {
			began := time.Now()
			fetch(u, method, "/visits", "")
			return time.Since(began)
		}
		expect(t, "a request that writes takes", took("POST"), "40ms")
		expect(t, "the member's copy", mustGet(visits.Read(ctx, "all")).N, "1")
		expect(t, "a request that reads takes", took("GET"), "0s")

		// Concurrent writes wait behind the batch in flight, so they would arrive after their answers.
		var wg sync.WaitGroup
		for i := range 4 {
			wg.Go(func() {
				time.Sleep(time.Duration(i) * 5 * time.Millisecond)
				name := fmt.Sprint("visitor ", i)
				mustGet(visit.Call(ctx, g, name))
				if _, err := visits.Read(ctx, name); err != nil {
					t.Errorf("%s is answered, but the member says %v", name, err)
				}
			})
		}
		wg.Wait()
		c.Isolate(0)
		expect(t, "cut off, a request that writes takes", took("POST"), "100ms")
		c.Heal()
	})
}

// TestTheLoadIsTheSumOfTheGrid: every member reports the calls that run, wait and are rejected anywhere, and the
// jobs that are due or claimed. Without most members there is no answer rather than a low one.
func TestTheLoadIsTheSumOfTheGrid(t *testing.T) {
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		ctx, g, s := t.Context(), c.Dial(), &shop{config: processingunit.Config{Runs: 1, Waiting: 3, Version: "1.2", Timeout: time.Minute}}
		finish := make(chan struct{})
		s.extend = func(_ string, u *processingunit.Unit) {
			processingunit.Claim(u, processingunit.Space[item](u, "jobs"), func(context.Context, *processingunit.Job[item]) error {
				<-finish
				return nil
			}, processingunit.WorkOptions{Workers: 2})
		}
		s.onMembers(t, c, 0, 1)
		s.worker(t, c, "w")
		jobs := mustGet(grid.OpenSpace[item](ctx, g, "jobs"))
		for i := range 10 {
			mustGet(jobs.Write(ctx, item{Name: fmt.Sprint(i)}))
		}
		long, cancel := context.WithTimeout(ctx, time.Minute)
		var wg sync.WaitGroup
		for range 6 {
			wg.Go(func() { once.Call(long, c.Member(0), ask{Wait: time.Hour}) })
			time.Sleep(50 * time.Millisecond)
		}
		for range 40 {
			once.Call(ctx, c.Member(0), ask{})
			time.Sleep(100 * time.Millisecond)
		}
		for _, at := range []*grid.Grid{g, c.Member(0), c.Member(2)} {
			l := load(t, at)
			expect(t, "running, waiting, rejected, jobs", fmt.Sprintf("%.1f %.1f %.0f %d", l.Running, l.Waiting, l.Rejected, l.Jobs), "3.0 3.0 10 10")
			in := l.Instances[len(l.Instances)-1]
			expect(t, "the last of the instances", fmt.Sprintln(len(l.Instances), in.Name, in.Worker, in.Version, in.Revision, in.Claimed), "3 w true 1.2 r1 2\n")
		}
		cancel()
		close(finish)
		wg.Wait()
		time.Sleep(4 * time.Second)
		if l := load(t, g); l.Rates != (dispatch.Rates{}) || l.Jobs != 0 {
			t.Errorf("at rest the load is %+v", l)
		}
		c.Split(0)
		if _, err := c.Member(0).Host().Dispatcher().Loads(ctx); !errors.Is(err, grid.ErrUnavailable) {
			t.Errorf("a member that is cut off answers %v", err)
		}
		c.Heal()
	})
}

// TestAUnitCanBeReplaced: Drain lets a running call finish, and calls that arrive before the next unit of that
// name is deployed wait for it.
func TestAUnitCanBeReplaced(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		ctx, g, s := t.Context(), c.Member(0), &shop{}
		old := s.unit("old")
		mustGet(0, old.Deploy(ctx, g))
		var wg sync.WaitGroup
		defer wg.Wait()
		wg.Go(func() { expect(t, "a running call", mustGet(once.Call(ctx, g, ask{Wait: time.Second})), "old") })
		time.Sleep(time.Millisecond)
		began := time.Now()
		old.Drain()
		expect(t, "Drain takes", time.Since(began), "999ms")
		wg.Go(func() { expect(t, "a later call", mustGet(once.Call(ctx, g, ask{})), "new") })
		time.Sleep(time.Second)
		mustGet(0, s.unit("new").Deploy(ctx, g))
	})
}

// TestAMemberThatIsCutOffDeclines: it does not report the services of the others as unknown, so the client asks them.
func TestAMemberThatIsCutOffDeclines(t *testing.T) {
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		g, s := c.Dial(), &shop{}
		s.onMembers(t, c, 1, 2)
		c.Split(0)
		for range 12 {
			time.Sleep(500 * time.Millisecond)
			if _, err := once.Call(t.Context(), g, ask{}); err != nil {
				t.Error(err)
			}
		}
	})
}
