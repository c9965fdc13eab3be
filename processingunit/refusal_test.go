package processingunit_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/processingunit"
)

// Two counters of one partition always add up to auditTotal.
const (
	leftKey, rightKey = "{t}a", "{t}b"
	auditTotal        = 100
)

var errBalanced = processingunit.Refusal("balanced")

// auditRequest says how the audit handler reads, and how it reacts to a wrong total.
type auditRequest struct {
	Query    bool   `grid:"query"`
	Reaction string `grid:"reaction"`
}

var auditReactions = []string{"refuse", "fail", "panic", "answer", "write too much", "write a claimed entry", "read too much"}

// auditUnit has a handler that reads both counters with a pause in between. It refuses with
// errBalanced if they add up. torn counts the runs in which they did not.
func auditUnit(torn *atomic.Int64) func() *processingunit.Unit {
	return func() *processingunit.Unit {
		u := processingunit.New("bank")
		counters := processingunit.Space[counter](u, "counters")
		processingunit.Handle(u, "audit", func(_ context.Context, tx *grid.Txn, r auditRequest) (string, error) {
			in := counters.In(tx.Tx)
			left, err := in.Read(leftKey)
			if err != nil {
				return "", err
			}
			time.Sleep(time.Millisecond)
			var right counter
			if r.Query {
				right, err = in.First(grid.Template{"name": rightKey, "n": auditTotal - left.N})
			} else {
				right, err = in.Read(rightKey)
			}
			switch {
			case err != nil && !errors.Is(err, grid.ErrNotFound):
				return "", err
			case err == nil && left.N+right.N == auditTotal:
				return "", errBalanced
			}
			torn.Add(1)
			return "torn", react(tx, r.Reaction)
		})
		return u
	}
}

func react(tx *grid.Txn, reaction string) error {
	switch reaction {
	case "refuse":
		return processingunit.Refuse("torn")
	case "fail":
		return errors.New("torn")
	case "panic":
		panic("torn")
	case "write too much":
		return tx.Write(grid.DefaultSpace, grid.Entry{Key: []byte("{t}large"), Value: make([]byte, space.MaxValueBytes+1)})
	case "write a claimed entry":
		return tx.Write("counters", grid.Entry{Key: []byte("{t}claimed"), Value: must(grid.Marshal(counter{Name: "{t}claimed"})), Kind: grid.Fields})
	case "read too much":
		for i := 0; ; i++ {
			if _, err := tx.Read(grid.DefaultSpace, fmt.Append(nil, "{t}", i)); !errors.Is(err, grid.ErrNotFound) {
				return err
			}
		}
	}
	return nil
}

// transfer moves one from the left counter to the right one, and counts that under further keys.
func transfer(ctx context.Context, g *grid.Grid, s *grid.Space[counter], further ...string) error {
	return g.Transact(ctx, func(tx *grid.Tx) error {
		_, err := s.In(tx).Change(leftKey, grid.Add("n", -1))
		for _, key := range append([]string{rightKey}, further...) {
			if err == nil {
				_, err = s.In(tx).Change(key, grid.OrCreate(), grid.Add("n", 1))
			}
		}
		return err
	})
}

// openAudited fills the counters, and claims the entry {t}claimed.
func openAudited(t *testing.T, g *grid.Grid) *grid.Space[counter] {
	t.Helper()
	s := must(grid.OpenSpace[counter](t.Context(), g, "counters"))
	for _, c := range []counter{{leftKey, auditTotal}, {rightKey, 0}, {"{t}claimed", 0}} {
		must(s.Write(t.Context(), c))
	}
	must(s.Claim(t.Context(), "{t}claimed", grid.ClaimOptions{Lease: time.Hour}))
	return s
}

// keyElsewhere returns a key in another partition than key.
func keyElsewhere(g *grid.Grid, key string) string {
	for i := 0; ; i++ {
		if other := fmt.Sprint("far", i); space.PartitionOf([]byte(other), g.Partitions()) != space.PartitionOf([]byte(key), g.Partitions()) {
			return other
		}
	}
}

// Whatever a handler makes of reads that never held together, its caller does not hear it. One
// caller runs alone; many queue up at the key, and those of a remote handle are sent in batches.
func TestNoAnswerRestsOnATornRead(t *testing.T) {
	for _, members := range []int{1, 3} {
		for _, callers := range []int{1, 23} {
			t.Run(fmt.Sprint(members, " members, ", callers, " callers"), func(t *testing.T) {
				gridtest.Run(t, members, func(t *testing.T, c *gridtest.Cluster) {
					var torn atomic.Int64
					c.Deploy(auditUnit(&torn))
					ctx, near, remote := t.Context(), c.Member(0), c.Dial()
					counters := openAudited(t, near)
					for round, g := range []*grid.Grid{near, remote, remote} {
						torn.Store(0)
						stop := keepTransferring(t, near, counters)
						together(callers, func(caller int) {
							for i := caller; i < max(14, 3*callers); i += callers {
								r := auditRequest{Query: i%2 == 0, Reaction: auditReactions[i%len(auditReactions)]}
								var err error
								if round == 2 {
									_, err = g.CallOnce(ctx, fmt.Sprint(i), "bank", "audit", []byte(leftKey), must(grid.Marshal(r)))
								} else {
									_, err = processingunit.Call[string](ctx, g, "bank", "audit", leftKey, r)
								}
								if !errors.Is(err, errBalanced) {
									t.Errorf("round %d, %+v: %v", round, r, err)
								}
							}
						})
						if stop(); torn.Load() == 0 {
							t.Errorf("round %d: no run had a torn read", round)
						}
					}
				})
			})
		}
	}
}

// keepTransferring transfers until stop is called, every other time over two partitions.
func keepTransferring(t *testing.T, g *grid.Grid, s *grid.Space[counter]) (stop func()) {
	t.Helper()
	var stopped atomic.Bool
	var wg sync.WaitGroup
	wg.Go(func() {
		for i := 0; !stopped.Load(); i++ {
			time.Sleep(1700 * time.Microsecond)
			if err := transfer(t.Context(), g, s, []string{keyElsewhere(g, leftKey)}[:i%2]...); err != nil {
				t.Error(err)
			}
		}
	})
	return func() {
		stopped.Store(true)
		wg.Wait()
	}
}

// A write that is refused does not hide that a later read of the same handler is out of date.
func TestAFailedWriteRestsOnValidReads(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		ctx, g := t.Context(), c.Member(0)
		counters, u := openAudited(t, g), processingunit.New("bank")
		processingunit.Handle(u, "write", func(_ context.Context, tx *grid.Txn, _ int) (int, error) {
			in := counters.In(tx.Tx)
			_, _ = in.Read("{t}claimed") // touched before the counter
			if right := must(in.Read(rightKey)); right.N > 0 {
				return right.N, nil
			}
			return 0, errors.Join(transfer(ctx, g, counters), in.Write(counter{Name: "{t}claimed"}))
		})
		c.Deploy(func() *processingunit.Unit { return u })
		if n, err := processingunit.Call[int](ctx, g, "bank", "write", leftKey, 0); n != 1 || err != nil {
			t.Error(n, err)
		}
	})
}

// A transaction that is in force in one partition is not missed by a refusal in another, where
// it is only prepared.
func TestARefusalWaitsForAPreparedTransaction(t *testing.T) {
	for _, how := range []string{"key", "query"} {
		t.Run(how, func(t *testing.T) {
			gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
				ctx, g := t.Context(), c.Member(0)
				counters, u := openAudited(t, g), processingunit.New("bank")
				processingunit.Handle(u, "find", func(_ context.Context, tx *grid.Txn, name string) (counter, error) {
					if how == "query" {
						return counters.In(tx.Tx).First(grid.Template{"name": name})
					}
					return counters.In(tx.Tx).Read(name)
				})
				c.Deploy(func() *processingunit.Unit { return u })
				finish := prepareWrite(t, g, counters, counter{"{t}new", 7})
				time.AfterFunc(200*time.Millisecond, finish)
				if found, err := processingunit.Call[counter](ctx, g, "bank", "find", leftKey, "{t}new"); found.N != 7 || err != nil {
					t.Error(found, err)
				}
				time.Sleep(time.Second)
			})
		})
	}
}

// prepareWrite prepares a write as a participant of a transaction, and returns what commits it.
func prepareWrite(t *testing.T, g *grid.Grid, s *grid.Space[counter], c counter) (finish func()) {
	t.Helper()
	id, p := space.TxnID{Session: 1, Number: 1}, space.PartitionOf([]byte(c.Name), g.Partitions())
	do := func(ops ...space.Op) {
		call := &cluster.Call{Partition: p, Ops: ops}
		g.Router().Do(t.Context(), []*cluster.Call{call})
		if err := errors.Join(call.Err, call.Reply.Err()); err != nil {
			t.Error(err)
		}
	}
	do(space.Op{Code: space.OpPrepare, Txn: id, Home: p, Target: uint64(must(g.Clock(t.Context(), p)).Add(time.Minute))},
		space.Op{Code: space.OpWrite, Space: s.Definition().ID, Key: []byte(c.Name), Value: must(grid.Marshal(c)), Kind: grid.Fields})
	return func() { do(space.Op{Code: space.OpFinish, Txn: id, Flags: space.FlagCommit}) }
}

// One read is a state that existed. A refusal over it stands, however often the entry changes.
func TestARefusalOverOneReadIsNotRetried(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		ctx, g := t.Context(), c.Member(0)
		counters, u := openAudited(t, g), processingunit.New("bank")
		processingunit.Handle(u, "look", func(_ context.Context, tx *grid.Txn, _ int) (int, error) {
			return must(counters.In(tx.Tx).Read(leftKey)).N, errors.Join(errEnough, transfer(ctx, g, counters))
		})
		c.Deploy(func() *processingunit.Unit { return u })
		if _, err := processingunit.Call[int](ctx, g, "bank", "look", leftKey, 0); !errors.Is(err, errEnough) || runs("refused", g) != 1 {
			t.Errorf("%v after %d runs", err, runs("refused", g))
		}
	})
}

// Transact, which also commits the effects of jobs and sagas, reports no error and no panic
// that came of a torn read.
func TestTransactReportsNothingOfATornRead(t *testing.T) {
	errTorn := errors.New("torn")
	for name, reaction := range map[string]func(ctx context.Context, in grid.TxSpace[counter], far string) error{
		"a panic": func(context.Context, grid.TxSpace[counter], string) error { panic(errTorn) },
		"a refused write": func(_ context.Context, in grid.TxSpace[counter], _ string) error {
			return in.Write(counter{Name: "{t}claimed"})
		},
		"an error after reading a claimed entry and another partition": func(_ context.Context, in grid.TxSpace[counter], far string) error {
			_, _ = in.Read(far) // absent
			return errTorn
		},
		"an error at the deadline": func(ctx context.Context, _ grid.TxSpace[counter], _ string) error {
			<-ctx.Done()
			return errTorn
		},
	} {
		t.Run(name, func(t *testing.T) {
			gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
				defer func() {
					if r := recover(); r != nil {
						t.Error("panic:", r)
					}
				}()
				g := c.Dial()
				counters := openAudited(t, g)
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				err := g.Transact(ctx, func(tx *grid.Tx) error {
					in := counters.In(tx)
					_, _ = in.Read("{t}claimed") // hidden by its claim
					left := must(in.Read(leftKey))
					if left.N == auditTotal {
						must(0, transfer(ctx, c.Member(0), counters))
					}
					if left.N+must(in.Read(rightKey)).N == auditTotal {
						_, _ = in.Read(keyElsewhere(g, leftKey)) // absent
						return errBalanced
					}
					return reaction(ctx, in, keyElsewhere(g, leftKey))
				})
				want := errBalanced
				if strings.HasSuffix(name, "deadline") {
					want = grid.ErrUnavailable
				}
				if !errors.Is(err, want) || errors.Is(err, errTorn) || errors.Is(err, grid.ErrIndeterminate) {
					t.Errorf("%v, want %v", err, want)
				}
			})
		})
	}
}

// A saga is not undone, and no attempt is used, because its effect had a torn read.
func TestASagaIgnoresATornRead(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		ctx, g := t.Context(), c.Member(0)
		counters, u := openAudited(t, g), processingunit.New("bank")
		jobs := processingunit.Space[counter](u, "jobs")
		outcome := make(chan string, 2)
		audit := func(ctx context.Context, job *processingunit.Job[counter]) error {
			err := job.Done(ctx, func(tx *grid.Tx) error {
				in := counters.In(tx)
				left := must(in.Read(leftKey))
				if left.N > auditTotal-2 {
					must(0, transfer(ctx, g, counters))
				}
				switch {
				case left.N+must(in.Read(rightKey)).N == auditTotal:
					return nil
				case left.N == auditTotal:
					panic("torn")
				}
				return processingunit.Refuse("torn")
			})
			outcome <- fmt.Sprint(job.Attempts, err)
			return err
		}
		processingunit.Claim(u, jobs, processingunit.Steps(processingunit.Step[counter]{Name: "audit", Do: audit}), processingunit.WorkOptions{})
		c.Deploy(func() *processingunit.Unit { return u })
		must(jobs.Write(ctx, counter{Name: "job"}))
		if got := <-outcome; got != "0 <nil>" {
			t.Errorf("attempts and error: %s", got)
		}
	})
}
