package processingunit_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/network/wire"
	"github.com/spacegrid/spacegrid/internal/proof/groupstest"
	"github.com/spacegrid/spacegrid/internal/service/dispatch"
	"github.com/spacegrid/spacegrid/processingunit"
)

// cartWork is the time of a run that is worth passing to a worker.
const cartWork = 2 * time.Millisecond

// workerShop is the unit carts with MethodsOnWorkers, on members and workers.
type workerShop struct {
	onMembers, onWorkers atomic.Int64
	// hook, if set, runs at the end of the handler.
	hook atomic.Pointer[func(tx *grid.Tx, r cart, onWorker bool) error]
}

func (s *workerShop) unit(onWorker bool) *processingunit.Unit {
	u := processingunit.NewWith("carts", processingunit.Config{Timeout: 3 * time.Second, MethodsOnWorkers: true})
	counters := processingunit.Space[counter](u, "counters")
	addOne.Handle(u, func(_ context.Context, tx *grid.Tx, r cart) (int, error) {
		if onWorker {
			s.onWorkers.Add(1)
		} else {
			s.onMembers.Add(1)
		}
		n, err := r.run(tx, counters)
		if hook := s.hook.Load(); hook != nil && err == nil {
			err = (*hook)(tx, r, onWorker)
		}
		return n, err
	})
	return u
}

// deploy starts the unit on all members and on the workers, and waits until those get runs.
func (s *workerShop) deploy(t *testing.T, c *gridtest.Cluster, workers ...*grid.Grid) {
	t.Helper()
	c.Deploy(func() *processingunit.Unit { return s.unit(false) })
	for _, g := range workers {
		must(0, s.unit(true).DeployWorkers(t.Context(), g))
		time.Sleep(200 * time.Millisecond) // so that the next one chooses another member
	}
	s.sell(t, c.Dial(), "warm")
	s.onMembers.Store(0)
	s.onWorkers.Store(0)
}

// sell has concurrent callers add to two counters of their own and write an order, until a call is refused. It checks
// every reply and every counter.
func (s *workerShop) sell(t *testing.T, g *grid.Grid, prefix string) {
	t.Helper()
	var wg sync.WaitGroup
	want := map[string]int{}
	for i := range cartCallers {
		r := cart{First: fmt.Sprint(prefix, i), Rest: []string{fmt.Sprint(prefix, "-other", i)}, Limit: cartsEach, Takes: cartWork}
		want[r.First], want[r.Rest[0]], want[fmt.Sprint(r.First, "/", cartsEach)], want[fmt.Sprint(r.First, "/", cartsEach+1)] = cartsEach, cartsEach, 1, 0
		wg.Go(func() {
			for n := 1; n <= cartsEach+1; n++ {
				r.Order = fmt.Sprint(r.First, "/", n)
				got, err := addOne.Call(t.Context(), g, r)
				if n <= cartsEach && (got != n || err != nil) || n > cartsEach && !errors.Is(err, errEnough) {
					t.Errorf("call %d for %s: %d, %v", n, r.First, got, err)
				}
			}
		})
	}
	wg.Wait()
	wantCounts(t, g, want)
}

// callOnWorker repeats a call until a worker has run it, and returns that outcome. Other calls keep the member busy.
func (s *workerShop) callOnWorker(t *testing.T, g *grid.Grid, call func(try int) error) error {
	t.Helper()
	for try := range 20 {
		must(addOne.Call(t.Context(), g, cart{First: "busy", Takes: 20 * time.Millisecond}))
		before := s.onWorkers.Load()
		if err := call(try); s.onWorkers.Load() > before {
			return err
		}
	}
	t.Fatal("no call has reached a worker")
	return nil
}

func (s *workerShop) load(t *testing.T, g *grid.Grid) dispatch.Load {
	t.Helper()
	return must(engine.Host(g).Dispatcher().Loads(t.Context())).Units["carts"]
}

// Under load, workers run most calls, with one group and with several.
func TestWorkersRunMethods(t *testing.T) {
	groupstest.RunBoth(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		var s workerShop
		s.deploy(t, c, c.Dial(), c.Dial(), c.Dial())
		s.sell(t, c.Dial(), "cart")
		if members, workers := s.onMembers.Load(), s.onWorkers.Load(); workers < 4*members {
			t.Errorf("%d runs on members and %d on workers", members, workers)
		}
		time.Sleep(time.Second) // a worker reports twice a second
		// The members report the real processor use of the test's process, which may well be full.
		if load := s.load(t, c.Dial()); load.Completed == 0 || load.MethodLimit != "" && load.MethodLimit != dispatch.LimitMember {
			t.Errorf("the load has %.1f calls a second, and the limit %q", load.Completed, load.MethodLimit)
		}
	})
}

// Workers get no calls for a hot key and no short ones. The load does not count those, and says why.
func TestWhatWorkersCannotTake(t *testing.T) {
	for limit, request := range map[dispatch.MethodLimit]func(caller int) cart{
		dispatch.LimitHotKey: func(int) cart { return cart{First: "hot", Takes: 200 * time.Microsecond} },
		dispatch.LimitShort:  func(caller int) cart { return cart{First: fmt.Sprint("cart", caller)} },
	} {
		t.Run(string(limit), func(t *testing.T) {
			gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
				var s workerShop
				s.deploy(t, c, c.Dial(), c.Dial(), c.Dial())
				g := c.Dial()
				time.Sleep(5 * time.Second)
				s.load(t, g)
				const each = 40
				var wg sync.WaitGroup
				for i := range cartCallers {
					wg.Go(func() {
						for range each {
							must(addOne.Call(t.Context(), g, request(i)))
							time.Sleep(time.Millisecond)
						}
					})
				}
				wg.Wait()
				if load, workers := s.load(t, g), s.onWorkers.Load(); load.MethodLimit != limit || workers > cartCallers*each/4 {
					t.Errorf("the limit is %q, and workers had %d of %d calls", load.MethodLimit, workers, cartCallers*each)
				}
			})
		})
	}
}

// A caller cannot tell that a worker has run its call: request ids, errors, panics, timeouts and messages are the same.
func TestOutcomesOnAWorker(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		var s workerShop
		s.deploy(t, c, c.Dial())
		g, ctx := c.Dial(), t.Context()
		s.hook.Store(new(func(tx *grid.Tx, r cart, _ bool) error {
			switch r.Order {
			case "panic":
				panic("on purpose")
			case "timeout":
				time.Sleep(4 * time.Second)
			case "error":
				return errors.New("no such customer")
			case "publish":
				return tx.Publish("sold", []byte(r.First))
			}
			return nil
		}))
		for order, code := range map[string]string{"panic": "panic", "timeout": "timeout", "error": ""} {
			err := s.callOnWorker(t, g, func(int) error { return errorOf(addOne.Call(ctx, g, cart{First: "failed", Order: order})) })
			if refusal, ok := errors.AsType[*grid.HandlerError](err); !ok || refusal.Code != code || order == "error" && refusal.Message != "no such customer" {
				t.Errorf("%s: %v", order, err)
			}
		}
		var last cart
		must(0, s.callOnWorker(t, g, func(try int) error {
			last = cart{First: fmt.Sprint("once", try), Rest: []string{fmt.Sprint("far", try)}}
			return errorOf(addOne.CallOnce(ctx, g, "id", last))
		}))
		if n, err := addOne.CallOnce(ctx, g, "id", last); n != 1 || err != nil {
			t.Errorf("the same id again: %d, %v", n, err)
		}
		wantCounts(t, g, map[string]int{last.First: 1, last.Rest[0]: 1})

		sold, calls := must(g.Subscribe(ctx, grid.SubscribeOptions{Channels: []string{"sold"}})), 0
		must(0, s.callOnWorker(t, g, func(int) error {
			calls++
			return errorOf(addOne.Call(ctx, g, cart{First: "ticket", Order: "publish"}))
		}))
		short, cancel := context.WithTimeout(ctx, 5*time.Second)
		defer cancel()
		for _, err := range sold.Messages(short) {
			if err == nil {
				calls--
			}
		}
		if calls != 0 {
			t.Errorf("%d calls more than messages", calls)
		}
		wantCounts(t, g, map[string]int{"failed": 0, "panic": 0, "timeout": 0, "error": 0})
	})
}

// frozenConn stops its writes while frozen is set.
type frozenConn struct {
	net.Conn
	frozen *atomic.Bool
}

func (c frozenConn) Write(b []byte) (int, error) {
	for c.frozen.Load() {
		time.Sleep(10 * time.Millisecond)
	}
	return c.Conn.Write(b)
}

// Every call takes effect once, although a process fails while a worker runs it. A frozen worker answers late.
func TestCallsOutliveTheirWorker(t *testing.T) {
	for _, fault := range []string{"frozen worker", "closed worker", "leader", "other member"} {
		t.Run(fault, func(t *testing.T) {
			var dial wire.Dialer
			groupstest.RunBoth(t, 3, func(t *testing.T, c *gridtest.Cluster) {
				var s workerShop
				var frozen atomic.Bool
				var workers []*grid.Grid
				for range 3 {
					g := must(grid.DialWith(t.Context(), func(ctx context.Context, addr string) (net.Conn, error) {
						conn, err := dial(ctx, addr)
						if err != nil {
							return nil, err
						}
						return frozenConn{conn, &frozen}, nil
					}, c.Member(0).Node().Addr()))
					t.Cleanup(func() { g.Close() })
					workers = append(workers, g)
				}
				s.deploy(t, c, workers...)
				var wg sync.WaitGroup
				g, leader := c.Dial(), c.Leader("a")
				wg.Go(func() { s.sell(t, g, "cart") })
				for s.onWorkers.Load() < 2*cartCallers {
					time.Sleep(cartWork / 4)
				}
				switch fault {
				case "frozen worker":
					frozen.Store(true)
					time.Sleep(2 * time.Second)
					frozen.Store(false)
				case "closed worker":
					ended, cancel := context.WithCancel(t.Context())
					cancel()
					for _, g := range workers {
						engine.Host(g).Stop(ended)
					}
				case "leader":
					c.Kill(leader)
				default:
					c.Kill((leader + 1) % 3)
				}
				wg.Wait()
			}, func(config *grid.Config) {
				config.Tune = func(n *cluster.NodeConfig) { dial = n.Network.Dial }
			})
		})
	}
}

// A worker does nothing beyond its user's rules, even if the handler ignores the denial. The member runs such a call, so
// the caller gets the right answer.
func TestAWorkerKeepsToItsRules(t *testing.T) {
	var log warningLog
	runSecured(t, 1, func(t *testing.T, c *gridtest.Cluster, login func(user, rules string) *grid.Grid) {
		var s workerShop
		ctx, m := t.Context(), c.Member(0)
		secrets, prices := counters(t, m, "secrets"), counters(t, m, "prices")
		must(secrets.Write(ctx, counter{Name: "a", N: 7}))
		c.Deploy(func() *processingunit.Unit { return s.unit(false) })
		must(0, s.unit(true).DeployWorkers(ctx, login("worker", "own:counters read:prices read:secrets:public/* run:carts call:carts")))
		time.Sleep(time.Second)
		s.sell(t, m, "warm")
		if s.onWorkers.Load() == 0 {
			t.Fatal("the worker has run nothing")
		}
		var onMember atomic.Int32
		s.hook.Store(new(func(tx *grid.Tx, r cart, onWorker bool) error {
			if r.Order != "" && !onWorker {
				onMember.Add(1)
			}
			switch r.Order {
			case "read":
				if secret, _ := secrets.In(tx).Read("a"); onWorker && secret.N != 0 {
					t.Error("the worker has read a secret")
				}
			case "write":
				_ = prices.In(tx).Write(counter{Name: fmt.Sprint("by a worker: ", onWorker), N: 1})
			case "publish":
				_ = tx.Publish("prices", nil)
			}
			return nil
		}))
		for _, order := range []string{"read", "write", "publish"} {
			var before int32
			must(0, s.callOnWorker(t, m, func(int) error {
				before = onMember.Load()
				return errorOf(addOne.Call(ctx, m, cart{First: "a", Order: order}))
			}))
			if onMember.Load() == before {
				t.Errorf("%s: the worker's run was committed", order)
			}
		}
		wantError(t, errorOf(prices.Read(ctx, "by a worker: true")), grid.ErrNotFound)
		if log.count("lacks a right", "handler=add") == 0 {
			t.Errorf("no warning in:\n%s", &log.text)
		}
	}, log.option())
}

// A worker does not even see a space that its unit has not declared. It says once why it leaves those calls to the member.
func TestAWorkerWarnsOfAnUndeclaredSpace(t *testing.T) {
	runSecured(t, 1, func(t *testing.T, c *gridtest.Cluster, login func(user, rules string) *grid.Grid) {
		var s workerShop
		var log warningLog
		ctx, m := t.Context(), c.Member(0)
		must(counters(t, m, "undeclared").Write(ctx, counter{Name: "a"}))
		c.Deploy(func() *processingunit.Unit { return s.unit(false) })
		worker := s.unit(true)
		g := login("worker", strings.Join(must(worker.WorkerRules()), " "))
		engine.Host(g).SetLogger(slog.New(slog.NewTextHandler(&log, nil)))
		must(0, worker.DeployWorkers(ctx, g))
		time.Sleep(time.Second)
		s.sell(t, m, "warm")
		s.hook.Store(new(func(tx *grid.Tx, r cart, _ bool) error {
			if r.Order == "" {
				return nil
			}
			return errorOf(tx.Read("undeclared", []byte("a")))
		}))
		for range 2 {
			must(0, s.callOnWorker(t, m, func(int) error { return errorOf(addOne.Call(ctx, m, cart{First: "a", Order: "read"})) }))
		}
		if log.count("lacks a right", "handler=add", "undeclared") != 1 {
			t.Errorf("want one warning in:\n%s", &log.text)
		}
	})
}
