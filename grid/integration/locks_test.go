package integration_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/proof/accesstest"
)

func wantLockError(t *testing.T, what string, err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Errorf("%s: %v, want %v", what, err, want)
	}
}

func wantHolders(t *testing.T, g *grid.Grid, name string, want ...string) {
	t.Helper()
	if got := value(g.LockHolders(t.Context(), name))(t); !slices.Equal(got, want) {
		t.Errorf("%s is held by %q, want %q", name, got, want)
	}
}

func wantEmpty(t *testing.T, g *grid.Grid, space string) {
	t.Helper()
	for e, err := range g.Query(t.Context(), space, nil, grid.QueryOptions{}) {
		t.Errorf("left in %s: %q, %v", space, e.Key, err)
	}
}

// alone runs a test with a single member, in simulated time.
func alone(t *testing.T, body func(*testing.T, *grid.Grid)) {
	synctest.Test(t, func(t *testing.T) {
		g := value(grid.Open(t.Context(), grid.Config{Partitions: 2}))(t)
		defer g.Close()
		body(t, g)
	})
}

var fewPartitions = gridtest.WithConfig(func(c *grid.Config) { c.Partitions, c.Groups = 4, 2 })

// Members and clients get a lock one at a time, in the order of their arrival and with growing
// tokens, although its leader is killed while they wait. A release wakes the next at once.
func TestLockIsFairOverAFailover(t *testing.T) {
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		ctx, leader := t.Context(), c.Leader("printer")
		handles := []*grid.Grid{c.Dial(), c.Member((leader + 1) % 3), c.Dial(), c.Member((leader + 2) % 3)}
		first := value(handles[0].Lock(ctx, "printer", grid.LockOptions{Value: "first"}))(t)
		var wg sync.WaitGroup
		var turn atomic.Int32
		var token atomic.Uint64
		token.Store(first.Token)
		for i := range int32(8) {
			wg.Go(func() {
				l, err := handles[i%4].Lock(ctx, "printer", grid.LockOptions{})
				if err != nil {
					t.Error(err)
					return
				}
				time.Sleep(time.Millisecond)
				if now, before := turn.Add(1)-1, token.Swap(l.Token); now != i || before >= l.Token {
					t.Errorf("caller %d has turn %d, and token %d after %d", i, now, l.Token, before)
				}
				wantLockError(t, "unlock", l.Unlock(ctx), nil)
			})
			time.Sleep(20 * time.Millisecond)
		}
		c.Kill(leader)
		time.Sleep(6 * time.Second)
		wantHolders(t, handles[1], "printer", "first")
		wantLockError(t, "the holder's context", first.Context().Err(), nil)
		released := time.Now()
		must(t, first.Unlock(ctx))
		if wg.Wait(); turn.Load() != 8 || time.Since(released) > time.Second {
			t.Errorf("%d turns in %v of simulated time", turn.Load(), time.Since(released))
		}
		wantLockError(t, "a second unlock", first.Unlock(ctx), grid.ErrFenced)
		wantEmpty(t, handles[0], access.LockSpace)
	}, fewPartitions)
}

// A leader keeps its lock beyond the lease. When it is cut off, its context ends before the next
// one is elected, its transactions are refused, and an observer sees each leader.
func TestLeaderThatIsCutOffStopsFirst(t *testing.T) {
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		ctx, o, side := t.Context(), grid.LockOptions{Lease: 2 * time.Second}, (c.Leader("boss")+1)%3
		g, seen := c.Member((side+1)%3), make(chan string, 8)
		observing, stop := context.WithCancel(ctx)
		defer stop()
		go func() {
			for leader, err := range g.ObserveLeader(observing, "boss") {
				seen <- fmt.Sprint(leader, ",", err)
			}
		}()
		observed := func(want string) {
			t.Helper()
			if began, got := time.Now(), <-seen; got != want || time.Since(began) > time.Second {
				t.Errorf("observed %q after %v, want %q", got, time.Since(began), want)
			}
		}
		observed(",<nil>")
		ann := value(c.DialBeside(side).Campaign(ctx, "boss", "ann", o))(t)
		observed("ann,<nil>")
		time.Sleep(3 * time.Second)
		wantLockError(t, "a context after its first lease", ann.Context().Err(), nil)

		c.Split(side)
		bob := value(g.Campaign(ctx, "boss", "bob", o))(t)
		wantLockError(t, "the old leader's context", context.Cause(ann.Context()), grid.ErrFenced)
		observed("bob,<nil>")
		if leader := value(g.Leader(ctx, "boss"))(t); leader != "bob" || bob.Token <= ann.Token {
			t.Errorf("%q leads with token %d after %d", leader, bob.Token, ann.Token)
		}
		wantLockError(t, "the old leader's transaction", g.Transact(ctx, func(tx *grid.Tx) error { return tx.Holds(ann.Name, ann.ID) }), grid.ErrFenced)
		must(t, bob.Unlock(bob.Context()))
		observed(",<nil>")
		stop()
		observed(",context canceled")
	}, fewPartitions)
}

// A transaction over several partitions commits only while its lock is held: renewals do not
// disturb it, and a loss between Holds and the commit leaves no write.
func TestCommitDependsOnTheLock(t *testing.T) {
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		ctx, g, runs := t.Context(), c.Dial(), 0
		l := value(g.Lock(ctx, "books", grid.LockOptions{Lease: time.Second}))(t)
		write := func(text string, meanwhile func()) error {
			return g.Transact(ctx, func(tx *grid.Tx) error {
				runs++
				if err := tx.Holds(l.Name, l.ID); err != nil {
					return err
				}
				meanwhile()
				var err error
				for _, key := range "abcdef" {
					err = errors.Join(err, tx.Write(grid.DefaultSpace, grid.Entry{Key: []byte{byte(key)}, Value: []byte(text)}))
				}
				return err
			})
		}
		if err := write("held", func() { time.Sleep(time.Second) }); err != nil || runs != 1 {
			t.Errorf("a transaction across renewals: %v in %d runs", err, runs)
		}
		wantLockError(t, "a commit after the release", write("lost", func() { must(t, g.Unlock(ctx, l.Name, l.ID)) }), grid.ErrFenced)
		for e, err := range g.Query(ctx, grid.DefaultSpace, nil, grid.QueryOptions{}) {
			if err != nil || string(e.Value) != "held" {
				t.Errorf("%s is %q, %v", e.Key, e.Value, err)
			}
		}
		<-l.Context().Done()
		wantLockError(t, "the context", context.Cause(l.Context()), grid.ErrFenced)
	}, fewPartitions)
}

// Overlapping transactions that depend on a lock keep its ticket prepared all the time, and still
// do not starve its renewals.
func TestTransactionsDoNotStarveRenewals(t *testing.T) {
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		for i := range 3 {
			c.Slow(i, 10*time.Millisecond)
		}
		ctx, g, end := t.Context(), c.Dial(), time.Now().Add(2*time.Second)
		l := value(g.Lock(ctx, "books", grid.LockOptions{Lease: time.Second}))(t)
		var wg sync.WaitGroup
		for i := range 8 {
			wg.Go(func() {
				for n := 0; time.Now().Before(end) && !t.Failed(); n++ {
					wantLockError(t, "commit", g.Transact(ctx, func(tx *grid.Tx) error {
						return errors.Join(tx.Holds(l.Name, l.ID), tx.Write(grid.DefaultSpace, grid.Entry{Key: fmt.Append(nil, i, n)}))
					}), nil)
				}
			})
			time.Sleep(7 * time.Millisecond)
		}
		wg.Wait()
		wantLockError(t, "the context", context.Cause(l.Context()), nil)
	}, fewPartitions)
}

type holdsHandler struct{}

func (holdsHandler) Serve(_ context.Context, tx *grid.Txn, id []byte) ([]byte, error) {
	return nil, tx.Holds("order:1", string(id))
}

// A handler can check the lock that is named like its routing key.
func TestHandlerChecksTheLock(t *testing.T) {
	alone(t, func(t *testing.T, g *grid.Grid) {
		must(t, g.Handle("unit", "edit", holdsHandler{}))
		l := value(g.Lock(t.Context(), "order:1", grid.LockOptions{}))(t)
		value(g.Call(t.Context(), "unit", "edit", []byte(l.Name), []byte(l.ID)))(t)
		must(t, l.Unlock(t.Context()))
		if _, err := g.Call(t.Context(), "unit", "edit", []byte(l.Name), []byte(l.ID)); err == nil || !strings.Contains(err.Error(), "fenced") {
			t.Errorf("a call with a released lock: %v", err)
		}
	})
}

// A semaphore admits as many as it has permits and no more, also under TryLock, and a caller that
// asks for fewer permits shares it with no more than that.
func TestSemaphoreAdmitsItsPermits(t *testing.T) {
	alone(t, func(t *testing.T, g *grid.Grid) {
		ctx := t.Context()
		var wg sync.WaitGroup
		var inside, full atomic.Int32
		for i := range 12 {
			wg.Go(func() {
				acquire := []func(context.Context, string, grid.LockOptions) (*grid.Lock, error){g.Lock, g.TryLock}[i%2]
				for turns := 0; turns < 3; time.Sleep(time.Millisecond) {
					l, err := acquire(ctx, "pool", grid.LockOptions{Permits: 3})
					if err != nil {
						wantLockError(t, "acquire", err, grid.ErrLockHeld)
						continue
					}
					switch n := inside.Add(1); {
					case n > 3:
						t.Errorf("%d holders", n)
					case n == 3:
						full.Add(1)
					}
					time.Sleep(3 * time.Millisecond)
					inside.Add(-1)
					wantLockError(t, "unlock", l.Unlock(ctx), nil)
					turns++
				}
			})
		}
		if wg.Wait(); full.Load() == 0 {
			t.Error("there were never three holders")
		}

		a := value(g.TryLock(ctx, "pool", grid.LockOptions{Permits: 3, Value: "a"}))(t)
		b := value(g.TryLock(ctx, "pool", grid.LockOptions{Permits: 3, Value: "b"}))(t)
		for _, o := range []grid.LockOptions{{Permits: 1, Value: "writer"}, {Permits: 3, Value: "late"}} {
			wg.Go(func() {
				if _, err := g.Lock(ctx, "pool", o); (err == nil) != (o.Permits == 1) {
					t.Errorf("%s: %v", o.Value, err)
				}
			})
			time.Sleep(10 * time.Millisecond)
		}
		wantHolders(t, g, "pool", "a", "b")
		must(t, errors.Join(a.Unlock(ctx), b.Unlock(ctx)))
		time.Sleep(10 * time.Millisecond)
		wantHolders(t, g, "pool", "writer")
		must(t, g.Close())
		wg.Wait()
	})
}

// Callers that give up, and manual locks that are not renewed, leave nothing behind. A waiter whose
// ticket is lost queues again. Close ends the contexts of held locks.
func TestAbandonedLocksLeaveNothing(t *testing.T) {
	alone(t, func(t *testing.T, g *grid.Grid) {
		ctx := t.Context()
		manual := value(g.Lock(ctx, "{a}b", grid.LockOptions{Lease: time.Second, Manual: true}))(t)
		_, err := g.TryLock(ctx, "{a}b", grid.LockOptions{})
		wantLockError(t, "TryLock", err, grid.ErrLockHeld)
		_, err = g.Lock(ctx, "{a}b", grid.LockOptions{Wait: 300 * time.Millisecond})
		wantLockError(t, "a wait that is over", err, grid.ErrLockHeld)
		short, cancel := context.WithTimeout(ctx, 300*time.Millisecond)
		defer cancel()
		_, err = g.Lock(short, "{a}b", grid.LockOptions{})
		wantLockError(t, "a context that ends", err, context.DeadlineExceeded)
		must(t, g.RenewLock(ctx, manual.Name, manual.ID, time.Second))
		time.Sleep(900 * time.Millisecond)
		must(t, g.RenewLock(ctx, manual.Name, manual.ID, 100*time.Millisecond))
		time.Sleep(500 * time.Millisecond)
		wantEmpty(t, g, access.LockSpace)
		wantLockError(t, "a late renewal", g.RenewLock(ctx, manual.Name, manual.ID, 0), grid.ErrFenced)

		value(g.Lock(ctx, "c", grid.LockOptions{Manual: true}))(t)
		time.AfterFunc(100*time.Millisecond, func() {
			_, err := g.TakeMatch(ctx, access.LockSpace, grid.Template{"name": "c"}, grid.TakeOptions{Limit: 2})
			wantLockError(t, "remove both tickets", err, nil)
		})
		l := value(g.Lock(ctx, "c", grid.LockOptions{Lease: time.Second, Value: "again"}))(t)
		wantHolders(t, g, "c", "again")
		must(t, g.Close())
		wantLockError(t, "the context after Close", context.Cause(l.Context()), grid.ErrClosed)
	})
}

// Requests beyond a limit are refused.
func TestLimitsOfLocks(t *testing.T) {
	alone(t, func(t *testing.T, g *grid.Grid) {
		for _, name := range []string{"", "a{b", "a}", "{}a", strings.Repeat("n", 257)} {
			_, err := g.Lock(t.Context(), name, grid.LockOptions{})
			wantLockError(t, name, err, grid.ErrInvalid)
		}
		for _, o := range []grid.LockOptions{{Lease: time.Millisecond}, {Lease: grid.Forever}, {Permits: -1}, {Permits: 1025}, {Wait: -time.Second}} {
			_, err := g.Lock(t.Context(), "a", o)
			wantLockError(t, fmt.Sprint(o), err, grid.ErrInvalid)
		}
		_, err := g.Lock(t.Context(), "a", grid.LockOptions{Value: strings.Repeat("v", 1025)})
		wantLockError(t, "a long value", err, grid.ErrTooLarge)
		wantLockError(t, "a token as the id", g.Unlock(t.Context(), "a", "17"), grid.ErrInvalid)
		value(g.Lock(t.Context(), strings.Repeat("n", 256), grid.LockOptions{Permits: 1024, Value: strings.Repeat("v", 1024)}))(t)
	})
}

// A cold start keeps a lock. Tokens grow over it, even if the store has lost the last holders.
func TestTokensGrowOverColdStarts(t *testing.T) {
	dir, old := t.TempDir(), filepath.Join(t.TempDir(), "old")
	var last uint64
	run := func(dir string, body func(*grid.Grid)) {
		must(t, os.RemoveAll(filepath.Join(dir, "raft")))
		g := value(grid.Open(t.Context(), grid.Config{Name: "m1", Dir: dir, Partitions: 1}))(t)
		body(g)
		l := value(g.Lock(t.Context(), "turns", grid.LockOptions{}))(t)
		if l.Token <= last {
			t.Errorf("token %d after %d", l.Token, last)
		}
		last = l.Token
		must(t, errors.Join(l.Unlock(t.Context()), g.Close()))
	}
	run(dir, func(g *grid.Grid) {
		value(g.Lock(t.Context(), "kept", grid.LockOptions{Lease: time.Hour, Manual: true, Value: "ann"}))(t)
	})
	must(t, os.CopyFS(old, os.DirFS(dir)))
	run(dir, func(g *grid.Grid) { wantHolders(t, g, "kept", "ann") })
	run(old, func(*grid.Grid) {})
}

// In a secured grid a rule for a prefix covers the locks and limits with such names and no others,
// on a member and over a connection. A holder whose right is revoked loses its lock.
func TestLocksCheckRights(t *testing.T) {
	g, ca := accesstest.Open(t, grid.Config{Listen: "127.0.0.1:0", Gossip: "127.0.0.1:0"})
	const rules = "write:spacegrid.locks:mine/* write:spacegrid.rates:mine/*"
	token, rate := accesstest.Add(t, g, "ann", rules), grid.Rate{Count: 9, Per: time.Second}
	client := value(grid.DialWith(t.Context(), grid.Login{CAFile: ca, Token: token}.Dial, g.Node().Addr()))(t)
	defer client.Close()
	user := access.With(t.Context(), value(g.Gate().Login(t.Context(), "", token, access.Origin{}))(t))
	var held []*grid.Lock
	for i, h := range []*grid.Grid{client, g} {
		ctx, name := []context.Context{t.Context(), user}[i], fmt.Sprint("mine/", i)
		value(h.Lock(ctx, name, grid.LockOptions{Lease: 100 * time.Millisecond, Manual: true}))(t)
		held = append(held, value(h.Lock(ctx, name, grid.LockOptions{Lease: time.Second}))(t))
		value(h.Allow(ctx, name, rate, 1))(t)

		theirs := value(g.Lock(t.Context(), fmt.Sprint("theirs", i), grid.LockOptions{}))(t)
		_, err := h.TryLock(ctx, theirs.Name, grid.LockOptions{})
		wantLockError(t, "TryLock", err, grid.ErrDenied)
		_, err = h.Leader(ctx, theirs.Name)
		wantLockError(t, "Leader", err, grid.ErrDenied)
		wantLockError(t, "Unlock", h.Unlock(ctx, theirs.Name, theirs.ID), grid.ErrDenied)
		_, err = h.Allow(ctx, theirs.Name, rate, 1)
		wantLockError(t, "Allow", err, grid.ErrDenied)
	}

	// An entry under a key of its own gives a user no place in the queue of another name.
	forged := value(grid.FieldsOf(map[string]any{"name": "free", "value": "forged"}))(t)
	must(t, client.Transact(t.Context(), func(tx *grid.Tx) error {
		return tx.Write(access.LockSpace, grid.Entry{Key: []byte("mine/{free}" + held[0].ID), Value: forged, Kind: grid.Fields})
	}))
	value(g.TryLock(t.Context(), "free", grid.LockOptions{Value: "true"}))(t)
	wantHolders(t, g, "free", "true")

	accesstest.Revoke(t, g, "ann", rules)
	for _, l := range held {
		<-l.Context().Done()
		wantLockError(t, "after the revocation", context.Cause(l.Context()), grid.ErrFenced)
	}
}

// Concurrent callers on all members together get exactly the burst of a hot key, and a failover
// does not refill it.
func TestRateLimitIsExactUnderContention(t *testing.T) {
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		rate, client := grid.Rate{Count: 50, Per: 24 * time.Hour}, c.Dial()
		var wg sync.WaitGroup
		var allowed atomic.Int32
		for i := range 120 {
			g := []*grid.Grid{client, c.Member(0), c.Member(1), c.Member(2)}[i%4]
			wg.Go(func() {
				a, err := g.Allow(t.Context(), "hot", rate, 1)
				if wantLockError(t, "Allow", err, nil); a.Allowed {
					allowed.Add(1)
				}
			})
		}
		wg.Wait()
		c.Kill(c.Leader("hot"))
		if a := value(client.Allow(t.Context(), "hot", rate, 1))(t); a.Allowed || allowed.Load() != 50 {
			t.Errorf("%d were allowed, and then %+v", allowed.Load(), a)
		}
	}, fewPartitions)
}

// A limit refills evenly, says exactly how long to wait, charges nothing for a refusal, and has no
// state once it is full.
func TestRateLimitRefills(t *testing.T) {
	alone(t, func(t *testing.T, g *grid.Grid) {
		const ms = time.Millisecond
		rate := grid.Rate{Count: 10, Per: time.Second, Burst: 3}
		for _, step := range []struct {
			after time.Duration
			n     int
			want  grid.Allowance
		}{
			{0, 0, grid.Allowance{Allowed: true, Remaining: 3}},
			{0, 2, grid.Allowance{Allowed: true, Remaining: 1, ResetAfter: 200 * ms}},
			{30 * ms, 2, grid.Allowance{Remaining: 1, RetryAfter: 70 * ms, ResetAfter: 170 * ms}},
			{69 * ms, 2, grid.Allowance{Remaining: 1, RetryAfter: ms, ResetAfter: 101 * ms}},
			{ms, 2, grid.Allowance{Allowed: true, ResetAfter: 300 * ms}},
			{400 * ms, 3, grid.Allowance{Allowed: true, ResetAfter: 300 * ms}},
		} {
			time.Sleep(step.after)
			if got := value(g.Allow(t.Context(), "k", rate, step.n))(t); got != step.want {
				t.Errorf("%+v: got %+v", step, got)
			}
		}
		time.Sleep(time.Second)
		wantEmpty(t, g, access.RateSpace)
		for _, bad := range []grid.Rate{{}, {Count: 1}, {Count: 1, Per: time.Second}, {Count: 1, Per: time.Hour, Burst: 1 << 30}} {
			_, err := g.Allow(t.Context(), "k", bad, 2)
			wantLockError(t, fmt.Sprint(bad), err, grid.ErrInvalid)
		}
	})
}
