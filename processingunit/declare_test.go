package processingunit_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/proof/accesstest"
	"github.com/spacegrid/spacegrid/processingunit"
)

func countOf(unit string) processingunit.Method[counter, int] {
	return processingunit.Method[counter, int]{Unit: unit, Name: "count"}
}

func useAllOf(unit string) processingunit.Service[counter, int] {
	return processingunit.Service[counter, int]{Unit: unit, Name: "use-all"}
}

// countingUnit has a method that counts its calls, and a service that passes its request id on to it.
func countingUnit(name string, c processingunit.Config) (*processingunit.Unit, *grid.Space[counter]) {
	u := processingunit.NewWith(name, c)
	counts, count := processingunit.Space[counter](u, name+"-counts"), countOf(name).From(u)
	countOf(name).Handle(u, func(_ context.Context, tx *grid.Tx, r counter) (int, error) {
		c, err := counts.In(tx).Change(r.Name, grid.Add("n", 1), grid.OrCreate())
		return c.N, err
	})
	processingunit.Service[counter, int]{Unit: name, Name: "relay"}.Handle(u, func(ctx context.Context, r counter) (int, error) {
		return count.CallOnce(ctx, processingunit.RequestID(ctx), r)
	})
	return u, counts
}

// unitOfAllKinds declares one of everything. Its functions note in d that they have run.
func unitOfAllKinds(name string, d *diary, c processingunit.Config) *processingunit.Unit {
	u, counts := countingUnit(name, c)
	jobs := processingunit.Space[counter](u, name+"-jobs")
	prices := processingunit.View[counter](u, name+"-prices", grid.ViewOptions{})
	visits := processingunit.Eventual[counter](u, name+"-visits")
	board := processingunit.Structure(u, grid.SortedOf[string], "boards", name+":top")
	carts := processingunit.Structures(u, grid.ListOf[string], name+"-carts", "")
	locks := processingunit.Lock(u, "report", grid.LockOptions{Value: name, Lease: time.Hour})
	logins := processingunit.RateLimit(u, "logins", grid.Rate{Count: 5, Per: time.Hour})
	total := processingunit.Scatter[counter, int]{Unit: name, Name: "total"}
	total.Handle(u, func(context.Context, *grid.Tx, counter) (int, error) { return 1, nil }, func(a, b int) int { return a + b })
	count, sum := countOf(name).From(u), total.From(u)
	audit, relay := countOf("audit").From(u), processingunit.Service[counter, int]{Unit: "audit", Name: "relay"}.From(u)
	u.Needs("publish:" + name + "-news")

	useAllOf(name).Handle(u, func(ctx context.Context, r counter) (int, error) {
		_, err := prices.Count(ctx, nil)
		lock, lockErr := locks.Lock(ctx, r.Name) // it is kept
		if err = errors.Join(err, lockErr); err != nil {
			return 0, err
		}
		holders, err := locks.Holders(ctx, r.Name)
		allowed, limitErr := logins.Allow(ctx, r.Name, 1)
		d.note(name, "service", holders, errors.Is(errorOf(locks.TryLock(ctx, r.Name)), grid.ErrLockHeld), allowed.Remaining)
		time.AfterFunc(time.Second, func() { carts(r.Name).Push(ctx, "tea") })
		return 0, errors.Join(err, limitErr, errorOf(carts(r.Name).Pop(ctx)),
			visits.Change(ctx, r.Name, grid.Add("n", 1), grid.OrCreate()), errorOf(board.Add(ctx, r.Name, 1)),
			errorOf(sum.Call(ctx, r)), errorOf(jobs.Write(ctx, counter{Name: "good"})), errorOf(jobs.Write(ctx, counter{Name: "bad"})),
			u.Grid().Transact(ctx, func(tx *grid.Tx) error {
				return errors.Join(tx.Holds(lock.Name, lock.ID), errorOf(board.In(tx).Add(ctx, r.Name, 1)), tx.Publish(name+"-news", nil))
			}))
	})
	u.HTTP("POST /count", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		for _, caller := range []*processingunit.Caller[counter, int]{count, audit, relay} {
			n, err := caller.CallOnce(r.Context(), "order-1", counter{Name: name})
			fmt.Fprintf(w, "%d %v;", n, err)
		}
	}))
	once := processingunit.WorkOptions{Attempts: 1, FinalRefusals: true, Lease: time.Second}
	processingunit.Claim(u, jobs, func(ctx context.Context, job *processingunit.Job[counter]) error {
		if d.note(name, "job", job.Value.Name); job.Value.Name == "bad" {
			return errEnough
		}
		return job.Done(ctx, func(tx *grid.Tx) error { return counts.In(tx).Write(job.Value) })
	}, once)
	processingunit.Every(u, "tick", "@every 2s", func(context.Context, *tick) error {
		d.note(name, "tick")
		return nil
	}, once)
	processingunit.Watch(u, "hear", counts, func(_ context.Context, c processingunit.Change[counter]) error {
		if c.Key != "good" {
			return nil
		}
		d.note(name, "watch", c.Key)
		return errors.New("for the dead letters")
	}, once)
	return u
}

// A worker with exactly the unit's rules runs every kind of function, and creates the internal spaces if it is the
// first to use them. It reaches nothing of a second unit, and no record of a user.
func TestAWorkerWithItsRulesAlone(t *testing.T) {
	runSecured(t, 1, func(t *testing.T, c *gridtest.Cluster, login func(user, rules string) *grid.Grid) {
		ctx, m, d, log := t.Context(), c.Member(0), new(diary), new(warningLog)
		shop := unitOfAllKinds("shop", d, processingunit.Config{Logger: slog.New(slog.NewTextHandler(log, nil))})
		rules := strings.Join(must(shop.WorkerRules()), " ")
		if want := "call:audit call:shop own:shop-carts own:shop-counts own:shop-jobs own:shop-jobs-dead own:shop-visits own:shop-visits-collisions " +
			"publish:shop-news read:shop-prices run:shop write:boards:shop:top* write:spacegrid.changes-dead:shop/watch/* write:spacegrid.locks:shop/* " +
			"write:spacegrid.rates:shop/* write:spacegrid.tasks:cursor/shop/watch/* write:spacegrid.tasks:shop/every/* write:spacegrid.tasks:shop/watch/*"; rules != want {
			t.Errorf("the rules are\n%s, want\n%s", rules, want)
		}

		// The member has the methods and scatters of the shop, and creates what the worker may not. It runs no jobs.
		audit, _ := countingUnit("audit", processingunit.Config{})
		methods, _ := countingUnit("shop", processingunit.Config{})
		processingunit.View[counter](methods, "shop-prices", grid.ViewOptions{})
		processingunit.Structure(methods, grid.SortedOf[string], "boards", "shop:top")
		processingunit.Scatter[counter, int]{Unit: "shop", Name: "total"}.Handle(methods,
			func(context.Context, *grid.Tx, counter) (int, error) { return 1, nil }, func(a, b int) int { return a + b })
		audited := countOf("audit").From(methods)
		worker := login("worker", rules)
		if err := shop.DeployWorkers(ctx, worker); !errors.Is(err, grid.ErrDenied) || !strings.Contains(err.Error(), "does not exist") {
			t.Fatalf("before the member has created the view's space: %v", err)
		}
		accesstest.Must(t, errors.Join(audit.Deploy(ctx, m), methods.Deploy(ctx, m), shop.DeployWorkers(ctx, worker)))
		time.Sleep(time.Second)
		ann := login("ann", "call:shop call:audit call:bank")
		must(useAllOf("shop").Call(ctx, ann, counter{Name: "ann"}))
		for range 2 {
			w := httptest.NewRecorder()
			if shop.ServeHTTP(w, httptest.NewRequest(http.MethodPost, "/count", http.NoBody)); w.Body.String() != "1 <nil>;1 <nil>;1 <nil>;" {
				t.Errorf("the route answers %s", w.Body)
			}
		}
		if n := must(audited.CallOnce(ctx, "order-1", counter{Name: "shop"})); n != 1 {
			t.Errorf("the member has repeated the worker's call of another unit: %d", n)
		}
		time.Sleep(3 * time.Second)
		d.want(t, "shop service", "shop service [shop] true 4")
		d.want(t, "shop watch", "shop watch good")
		if jobs, ticks := d.with("shop job"), d.with("shop tick"); len(jobs) != 2 || len(ticks) < 2 {
			t.Errorf("jobs %q, ticks %q", jobs, ticks)
		}
		for _, name := range []string{"shop-jobs-dead", access.DeadChangeSpace} {
			if keys := visibleKeys(ctx, m, name); len(keys) != 1 {
				t.Errorf("%s has %q", name, keys)
			}
		}
		if score := must(grid.SortedOf[string](m, "boards", "shop:top").Score(ctx, "ann")); score != 2 || must(counters(t, m, "shop-visits").Read(ctx, "ann")).N != 1 {
			t.Errorf("the score is %v, or the visit is missing", score)
		}
		if n := log.count("level=WARN") - log.count("for the dead letters") - log.count("for the last time"); n != 0 {
			t.Errorf("the worker has logged: %s", &log.text)
		}

		// A second unit, and a user's request with an id.
		accesstest.Must(t, unitOfAllKinds("bank", d, processingunit.Config{}).Deploy(ctx, m))
		must(useAllOf("bank").Call(ctx, ann, counter{Name: "ann"}))
		must(countOf("audit").CallOnce(ctx, ann, "1", counter{Name: "ann"}))
		must(countOf("audit").CallOnce(ctx, m, access.UnitRequestID("bank", "1"), counter{Name: "ann"}))
		must(counters(t, m, "spacegrid.units").Write(ctx, counter{Name: "declaration/bank"}))
		time.Sleep(3 * time.Second)
		for i, id := range []string{"1", "ann/1", access.UnitRequestID("bank", "1")} {
			if n := must(countOf("audit").CallOnce(ctx, worker, id, counter{Name: "ann"})); n != 3+i {
				t.Errorf("with the id %q the worker gets another's answer, %d", id, n)
			}
		}
		for _, def := range m.Router().State().Spaces {
			listed := strings.Join(visibleKeys(ctx, worker, def.Name), "\n") + "\n"
			for _, key := range append(visibleKeys(ctx, m, def.Name), "bank/every/tick", "bank/watch/hear") { // those two may be claimed
				if strings.HasPrefix(def.Name, "shop-") || def.Name != "audit-counts" && strings.HasPrefix(strings.TrimPrefix(key, "cursor/"), "shop") {
					continue
				}
				for _, use := range []func(*grid.Tx) error{
					func(tx *grid.Tx) error { return errorOf(tx.Read(def.Name, []byte(key))) },
					func(tx *grid.Tx) error { return errorOf(tx.Delete(def.Name, []byte(key))) },
				} {
					// A space without any rule is unknown to a dialled handle.
					if err := worker.Transact(ctx, use); !errors.Is(err, grid.ErrDenied) && !errors.Is(err, grid.ErrNoSpace) || strings.Contains(listed, key+"\n") {
						t.Errorf("the worker reaches %q of %s: %v", key, def.Name, err)
					}
				}
			}
		}
		for _, name := range []string{access.AnswerSpace, access.LockSpace, access.RateSpace, access.TaskSpace, access.DeadChangeSpace, "boards"} {
			if all, own := visibleKeys(ctx, m, name), visibleKeys(ctx, worker, name); len(all) <= len(own) {
				t.Errorf("%s has %q, of which the worker lists %q", name, all, own)
			}
			wantError(t, worker.DropSpace(ctx, name), grid.ErrDenied)
		}
		wantError(t, errorOf(countOf("bank").Call(ctx, worker, counter{Name: "ann"})), grid.ErrDenied)
		wantError(t, errorOf(worker.TryLock(ctx, "bank/report/x", grid.LockOptions{})), grid.ErrDenied)
		wantError(t, errorOf(worker.Allow(ctx, "bank/logins/ann", grid.Rate{Count: 1, Per: time.Hour}, 1)), grid.ErrDenied)
		wantError(t, errorOf(worker.Publish(ctx, "bank-news", nil)), grid.ErrDenied)
	})
}

// Declared handles fail with an error until the unit is deployed, and a space that cannot hold structures fails Deploy.
func TestDeclarationsBeforeTheDeployment(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		ctx, u := t.Context(), processingunit.New("shop")
		board, carts := processingunit.Structure(u, grid.SortedOf[string], "counters", "top"), processingunit.Structures(u, grid.SetOf[string], "default", "cart:")
		for _, err := range []error{
			errorOf(board.Put(ctx, "ann", 1)), errorOf(carts("ann").Add(ctx, "tea")), errorOf(add.From(u).Call(ctx, counter{Name: "a"})),
			errorOf(processingunit.Lock(u, "report", grid.LockOptions{}).Holders(ctx, "")),
			errorOf(processingunit.RateLimit(u, "logins", grid.Rate{Count: 1, Per: time.Hour}).Allow(ctx, "ann", 1)),
		} {
			wantError(t, err, grid.ErrInvalid)
		}
		counters(t, c.Member(0), "counters")
		if err := u.Deploy(ctx, c.Member(0)); !errors.Is(err, grid.ErrInvalid) || !strings.Contains(err.Error(), "cannot hold structures") {
			t.Error(err)
		}
	})
}
