package processingunit_test

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/gateway/web"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/processingunit"
)

// slowShop is shop with a deployment that takes as long as delay says when it begins.
func slowShop(delay *atomic.Int64) func() *processingunit.Unit {
	return func() *processingunit.Unit {
		u, d := shop(), time.Duration(delay.Load())
		u.OnReady(func(ctx context.Context) error {
			select {
			case <-time.After(d):
				return nil
			case <-ctx.Done():
				return ctx.Err()
			}
		})
		return u
	}
}

// readyz returns the status and the body of a member's /readyz.
func readyz(t *testing.T, g *grid.Grid) (int, string) {
	t.Helper()
	s := must(web.New(web.Config{Grid: g, Self: g.Node().Name()}))
	defer s.Drain(t.Context())
	w := httptest.NewRecorder()
	s.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "http://localhost/readyz", http.NoBody))
	return w.Code, w.Body.String()
}

// keepAdding calls a method for a time, and fails the test if a call takes more than a second.
func keepAdding(t *testing.T, g *grid.Grid, d time.Duration) {
	t.Helper()
	for began := time.Now(); time.Since(began) < d; time.Sleep(200 * time.Millisecond) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		_, err := add.Call(ctx, g, counter{"a", 0})
		if cancel(); err != nil {
			t.Fatalf("after %v: %v", time.Since(began), err)
		}
	}
}

// A restarted member is not ready until its unit is deployed, and the others serve meanwhile.
func TestAMemberIsReadyOnceItsUnitIsDeployed(t *testing.T) {
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		var delay atomic.Int64
		c.Deploy(slowShop(&delay))
		time.Sleep(3 * time.Second)
		g, first := c.Dial(), c.Leader("a")
		delay.Store(int64(20 * time.Second))
		c.Kill(first)
		c.Leader("a")
		c.Start(first)
		c.Ready()
		if status, body := readyz(t, c.Member(first)); status != http.StatusServiceUnavailable || !strings.Contains(body, "unit shop is being deployed") {
			t.Errorf("/readyz says %d %s", status, body)
		}
		keepAdding(t, g, 25*time.Second)
		if status, body := readyz(t, c.Member(first)); status != http.StatusOK {
			t.Errorf("/readyz says %d %s", status, body)
		}
	})
}

// Whichever follower is deploying when the leader stops or dies, the other one ends up leading.
func TestADeployingMemberIsNoSuccessor(t *testing.T) {
	for name, x := range map[string]struct {
		offset int
		kill   bool
	}{"handover 1": {1, false}, "handover 2": {2, false}, "election 1": {1, true}, "election 2": {2, true}} {
		t.Run(name, func(t *testing.T) {
			gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
				var delay atomic.Int64
				c.Deploy(slowShop(&delay))
				time.Sleep(3 * time.Second)
				g, leader := c.Dial(), c.Leader("a")
				slow := (leader + x.offset) % 3
				delay.Store(int64(time.Hour))
				c.Kill(slow)
				c.Start(slow)
				c.Ready()
				time.Sleep(2 * time.Second)
				if x.kill {
					c.Kill(leader)
					time.Sleep(2 * time.Second)
				} else {
					must(0, c.Member(leader).Close())
				}
				keepAdding(t, g, 3*time.Second)
				var status struct {
					Groups []struct {
						Role string `json:"role"`
					} `json:"groups"`
				}
				must(0, json.Unmarshal(must(g.Inspect(t.Context(), grid.MemberID(c.Name(slow)), "status")), &status))
				if role := status.Groups[1].Role; !strings.EqualFold(role, "follower") {
					t.Errorf("the deploying member is a %s", role)
				}
			})
		})
	}
}

// When all members start at once, one of them leads without its unit, so that deployments can use the grid. The first
// member that has the unit then takes over, and keeps the leadership until the preferred one has the unit too.
func TestAColdStartServesWithTheFirstDeployedMember(t *testing.T) {
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		time.Sleep(3 * time.Second)
		for i := range 3 {
			if status, body := readyz(t, c.Member(i)); status != http.StatusServiceUnavailable {
				t.Errorf("/readyz says %d %s", status, body)
			}
		}
		preferred := c.Leader("a")
		must(0, shop().Deploy(t.Context(), c.Member((preferred+1)%3)))
		keepAdding(t, c.Dial(), 10*time.Second)
		must(0, shop().Deploy(t.Context(), c.Member(preferred)))
		c.Await("the preferred member leads again", func() bool { return c.Leader("a") == preferred })
	}, gridtest.WithConfig(func(c *grid.Config) { c.Units = []string{"shop"} }))
}

// The views and eventual spaces of a unit follow a space that is dropped and created again, on members and on workers.
// Meanwhile the unit says why it is not ready, and does not create the space.
func TestViewsFollowARecreatedSpace(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		ctx, admin := t.Context(), c.Dial()
		for name, g := range map[string]*grid.Grid{"member": c.Member(0), "worker": c.Dial()} {
			u := processingunit.New(name)
			prices := processingunit.View[counter](u, "prices", grid.ViewOptions{MaxStale: grid.Forever})
			hits := processingunit.Eventual[counter](u, "hits")
			must(0, u.DeployWorkers(ctx, g))
			for round := 1; round <= 2; round++ {
				must(0, errors.Join(admin.DropSpace(ctx, "prices"), admin.DropSpace(ctx, "hits")))
				time.Sleep(7 * time.Second)
				if _, err := prices.Read(ctx, "a"); !errors.Is(err, grid.ErrNoSpace) || !errors.Is(err, grid.ErrUnavailable) {
					t.Errorf("%s: a read without the space: %v", name, err)
				}
				if err := g.Host().Ready(); err == nil || !strings.Contains(err.Error(), "the view of space") {
					t.Errorf("%s: the unit is ready, or does not say why not: %v", name, err)
				}
				if _, err := admin.Describe(ctx, "prices"); !errors.Is(err, grid.ErrNoSpace) {
					t.Fatalf("%s: the space is back: %v", name, err)
				}
				must(counters(t, admin, "prices").Write(ctx, counter{"a", round}))
				must(0, must(grid.OpenEventual[counter](ctx, admin, "hits")).Close())
				time.Sleep(3 * time.Second)
				if got, err := prices.Read(ctx, "a"); err != nil || got.N != round {
					t.Fatalf("%s: the view has %v, %v", name, got, err)
				}
				must(prices.Space().Write(ctx, counter{"b", 1}))
				if n, err := prices.Count(ctx, nil); n != 2 {
					t.Errorf("%s: the view counts %d, %v", name, n, err)
				}
				if err := errors.Join(hits.Write(ctx, counter{"a", 1}), hits.Sync(ctx), g.Host().Ready()); err != nil {
					t.Fatalf("%s: %v", name, err)
				}
			}
			u.Drain()
			if _, err := prices.Read(ctx, "a"); !errors.Is(err, grid.ErrClosed) {
				t.Errorf("%s: a read after Drain: %v", name, err)
			}
		}
	})
}

// A member that stops before it has a unit, as one with a broken version does, finishes the calls that it has forwarded.
func TestAMemberWithoutUnitsFinishesForwardedCalls(t *testing.T) {
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		u, slow, running := processingunit.New("shop"), processingunit.Service[int, int]{Unit: "shop", Name: "slow"}, make(chan struct{})
		slow.Handle(u, func(_ context.Context, n int) (int, error) {
			close(running)
			time.Sleep(time.Second)
			return n, nil
		})
		must(0, u.Deploy(t.Context(), c.Member(0)))
		result := make(chan error, 1)
		go func() {
			_, err := slow.Call(t.Context(), c.Member(1), 1)
			result <- err
		}()
		<-running
		if err := errors.Join(c.Member(1).Close(), <-result); err != nil {
			t.Error(err)
		}
	})
}
