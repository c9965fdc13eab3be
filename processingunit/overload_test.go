package processingunit_test

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/internal/sys/admission"
	"github.com/spacegrid/spacegrid/processingunit"
)

// surgeRequests is the size of a burst, well above what a worker passes on at first.
const surgeRequests = 200

type surgeOrder struct {
	ID string `grid:"id,key"`
}

var placeSurgeOrder = processingunit.Method[surgeOrder, bool]{Unit: "surge", Name: "place"}

// surgeShop is a unit with each way to write an order.
type surgeShop struct {
	*processingunit.Unit
	orders *grid.Space[surgeOrder]
}

func newSurgeShop() *surgeShop {
	s := &surgeShop{Unit: processingunit.New("surge")}
	s.orders = processingunit.Space[surgeOrder](s.Unit, "orders")
	placeSurgeOrder.Handle(s.Unit, func(_ context.Context, tx *grid.Tx, o surgeOrder) (bool, error) {
		return true, s.orders.In(tx).Write(o)
	})
	return s
}

var surgeWays = []string{"call", "transact", "write"}

func (s *surgeShop) place(ctx context.Context, way string, o surgeOrder) (err error) {
	switch way {
	case "call":
		_, err = placeSurgeOrder.Call(ctx, s.Grid(), o)
	case "transact":
		err = s.Grid().Transact(ctx, func(tx *grid.Tx) error { return s.orders.In(tx).Write(o) })
	default:
		_, err = s.orders.Write(ctx, o)
	}
	return err
}

// burst makes surgeRequests requests at once, and returns their errors.
func burst(request func(id string) error) []error {
	errs := make([]error, surgeRequests)
	var all sync.WaitGroup
	for i := range errs {
		all.Go(func() { errs[i] = request(strconv.Itoa(i)) })
	}
	all.Wait()
	return errs
}

// While the members are slow, a worker passes on a part of a burst at its routes. It refuses the others before their
// deadline, and without effect.
func TestWorkerAnswersTheExcessItself(t *testing.T) {
	for _, way := range surgeWays {
		t.Run(way, func(t *testing.T) {
			gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
				c.Deploy(func() *processingunit.Unit { return newSurgeShop().Unit })
				s, results := newSurgeShop(), new(sync.Map)
				s.HTTP("POST /{id}", http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
					ctx, cancel := context.WithTimeout(r.Context(), 400*time.Millisecond)
					defer cancel()
					results.Store(r.PathValue("id"), s.place(ctx, way, surgeOrder{r.PathValue("id")}))
				}))
				must(0, s.DeployWorkers(t.Context(), c.Dial()))
				c.Slow(0, 150*time.Millisecond)
				errs := burst(func(id string) error {
					s.ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/"+id, nil))
					result, _ := results.Load(id)
					err, _ := result.(error)
					return err
				})
				c.Slow(0, 0)
				time.Sleep(time.Second)
				refused := 0
				for i, result := range errs {
					if !errors.Is(result, grid.ErrOverloaded) {
						continue
					}
					refused++
					if _, err := s.orders.Read(t.Context(), strconv.Itoa(i)); !errors.Is(err, grid.ErrNotFound) || errors.Is(result, grid.ErrIndeterminate) {
						t.Fatalf("request %d: %v, and its order: %v", i, result, err)
					}
				}
				if refused < surgeRequests/2 || refused == surgeRequests {
					t.Errorf("%d of %d were refused", refused, surgeRequests)
				}
			})
		})
	}
}

// Admitted visitors and jobs wait when members refuse them, and over a failover.
func TestAdmittedCallsAndJobsAreOnlySlowed(t *testing.T) {
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		c.Deploy(func() *processingunit.Unit { return newSurgeShop().Unit })
		s := newSurgeShop()
		placeAll := func(ctx context.Context) {
			ctx, cancel := context.WithTimeout(ctx, time.Minute)
			defer cancel()
			if err := errors.Join(burst(func(id string) error { return s.place(ctx, "call", surgeOrder{id}) })...); err != nil {
				t.Errorf("%.300s", err)
			}
		}
		var worked atomic.Bool
		jobs := processingunit.Space[surgeOrder](s.Unit, "imports")
		processingunit.Claim(s.Unit, jobs, func(ctx context.Context, _ *processingunit.Job[surgeOrder]) error {
			placeAll(ctx)
			worked.Store(true)
			return nil
		}, processingunit.WorkOptions{Timeout: time.Minute})
		must(0, s.DeployWorkers(t.Context(), c.Dial()))
		for i := range 3 {
			c.Member(i).Node().Monitor().Admission.SetQuotas(map[string]admission.Quota{admission.AnyClient: {Requests: 10}})
		}
		must(jobs.Write(t.Context(), surgeOrder{"import"}))
		c.Await("the job", worked.Load)

		var admitted sync.WaitGroup
		admitted.Go(func() { placeAll(admission.WithoutShedding(t.Context())) })
		time.Sleep(time.Second)
		c.Kill(c.Leader("0"))
		admitted.Wait()
	})
}
