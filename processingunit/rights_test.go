package processingunit_test

import (
	"context"
	"crypto/x509"
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/network/cert"
	"github.com/spacegrid/spacegrid/internal/network/wire"
	"github.com/spacegrid/spacegrid/internal/proof/accesstest"
	"github.com/spacegrid/spacegrid/internal/proof/groupstest"
	"github.com/spacegrid/spacegrid/processingunit"
)

// runSecured runs body with a secured grid in virtual time. login adds a user and returns its handle.
func runSecured(t *testing.T, members int, body func(t *testing.T, c *gridtest.Cluster, login func(user, rules string) *grid.Grid), options ...gridtest.Option) {
	dir := t.TempDir()
	var dial wire.Dialer
	gridtest.Run(t, members, func(t *testing.T, c *gridtest.Cluster) {
		roots := x509.NewCertPool()
		roots.AppendCertsFromPEM(must(os.ReadFile(filepath.Join(dir, cert.AuthorityFile))))
		body(t, c, func(user, rules string) *grid.Grid {
			g := must(grid.DialWith(t.Context(), cert.LoginDialer(dial, roots, "", accesstest.Add(t, c.Member(0), user, rules)), c.Member(0).Node().Addr()))
			t.Cleanup(func() { g.Close() })
			return g
		})
	}, append(options, func(config *grid.Config) {
		config.Security, config.Partitions = &grid.Security{Certs: dir, NewAuthority: true}, 4
		config.Tune = func(n *cluster.NodeConfig) { dial = n.Network.Dial }
	})...)
}

// visibleKeys returns the keys of a space that a handle can list.
func visibleKeys(ctx context.Context, g *grid.Grid, name string) (keys []string) {
	for e, err := range g.Query(ctx, name, nil, grid.QueryOptions{AllowScan: true}) {
		if err == nil {
			keys = append(keys, string(e.Key))
		}
	}
	return keys
}

// watchedEntries returns the number of entries in the snapshot of a watch, or -1 if it is refused.
func watchedEntries(ctx context.Context, g *grid.Grid, name string) (n int) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	w, err := g.Watch(ctx, name, grid.WatchOptions{})
	if err != nil {
		return -1
	}
	for e, err := range w.Events(ctx) {
		switch {
		case err != nil:
			return -1
		case e.Kind == grid.SnapshotEnd:
			return n
		case e.Kind == grid.Snapshot:
			n++
		}
	}
	return n
}

// The record of a request with an Idempotency-Key has the entry's key and value. No rule on the internal spaces
// reaches it, except for a user who may grant rules anyway.
func TestRecordsOfTheHTTPPortAreTheMembers(t *testing.T) {
	ctx := t.Context()
	m, ca := accesstest.Open(t, grid.Config{Listen: "127.0.0.1:0", Gossip: "127.0.0.1:0"})
	must(counters(t, m, "payroll").Write(ctx, counter{Name: "ann", N: 5000}))
	status, text := sendHTTP(http.MethodDelete, serveHTTP(t, m)+"/v1/spaces/payroll/entries/ann", "",
		"Authorization", "Bearer "+accesstest.Add(t, m, "clerk", "write:payroll"), "Idempotency-Key", "1")
	records := visibleKeys(ctx, m, access.AnswerSpace)
	if status >= 300 || len(records) != 1 {
		t.Fatalf("%d %s, with the records %q", status, text, records)
	}
	login := func(user, rules string) *grid.Grid {
		g := must(grid.DialWith(ctx, grid.Login{CAFile: ca, Token: accesstest.Add(t, m, user, rules)}.Dial, m.Node().Addr()))
		t.Cleanup(func() { g.Close() })
		return g
	}
	for user, rules := range map[string]string{"worker": "own:spacegrid.* call:shop run:shop", "sharer": "write:spacegrid.answers call:shop"} {
		g := login(user, rules)
		if keys, watched := visibleKeys(ctx, g, access.AnswerSpace), watchedEntries(ctx, g, access.AnswerSpace); len(keys) > 0 || watched > 0 {
			t.Errorf("a user with %s lists %q, and watches %d records", rules, keys, watched)
		}
		wantError(t, errorOf(g.Claim(ctx, access.AnswerSpace, "no such record", grid.ClaimOptions{})), grid.ErrDenied)
		wantError(t, errorOf(g.AlterSpace(ctx, access.AnswerSpace, grid.Alteration{MaxAttempts: new(0)})), grid.ErrDenied)
	}
	admin := login("admin", "admin")
	if keys, watched := visibleKeys(ctx, admin, access.AnswerSpace), watchedEntries(ctx, admin, access.AnswerSpace); len(keys) != 1 || watched != 1 {
		t.Errorf("an administrator lists %q, and watches %d records", keys, watched)
	}
}

// A rule with a key prefix is enough to run schedules. A token settles a claim whatever key is sent with it, and can
// be guessed, so that of another unit's schedule must have no effect, also in a transaction.
func TestTasksUnderAKeyPrefix(t *testing.T) {
	for name, options := range map[string][]gridtest.Option{"one group": nil, "several groups": {groupstest.PerMember}} {
		t.Run(name, func(t *testing.T) {
			runSecured(t, 1+2*len(options), func(t *testing.T, c *gridtest.Cluster, login func(user, rules string) *grid.Grid) {
				const tasks = "spacegrid.tasks"
				ctx, m, u := t.Context(), c.Member(0), processingunit.New("shop")
				worker := login("worker", "own:ticks write:spacegrid.tasks:shop/every/*")
				ticks, attempts := processingunit.Space[counter](u, "ticks"), new(atomic.Int32)
				processingunit.Every(u, "tick", "@every 2s", func(ctx context.Context, job *tick) error {
					if attempts.Add(1) == 1 {
						return errors.New("not yet")
					}
					time.Sleep(time.Second) // longer than the lease
					return job.Done(ctx, func(tx *grid.Tx) (err error) {
						for _, key := range []string{"a", "b", "c", "d"} { // so that the task is not always in the first partition
							err = errors.Join(err, errorOf(ticks.In(tx).Change(key, grid.Add("n", 1), grid.OrCreate())))
						}
						return err
					})
				}, processingunit.WorkOptions{Lease: 600 * time.Millisecond, Pause: 100 * time.Millisecond})
				accesstest.Must(t, u.DeployWorkers(ctx, worker))
				time.Sleep(7500 * time.Millisecond)
				u.Drain()
				if got := must(counters(t, m, "ticks").Read(ctx, "a")); got.N < 3 || int(attempts.Load()) != got.N+1 {
					t.Errorf("%d runs in %d attempts, want at least 3, and one attempt more", got.N, attempts.Load())
				}

				mine, theirs := "shop/every/{x}", "bank/every/{x}" // in one partition
				for _, key := range []string{mine, theirs} {
					accesstest.Must(t, m.Transact(ctx, func(tx *grid.Tx) error {
						return tx.Write(tasks, grid.Entry{Key: []byte(key), Value: must(grid.Marshal(map[string]string{"key": key})), Kind: grid.Fields})
					}))
				}
				wantError(t, errorOf(worker.Claim(ctx, tasks, theirs, grid.ClaimOptions{})), grid.ErrDenied)
				wantError(t, errorOf(worker.ClaimMatch(ctx, tasks, nil, grid.ClaimOptions{})), grid.ErrDenied)
				own, foreign := must(worker.Claim(ctx, tasks, mine, grid.ClaimOptions{})), must(m.Claim(ctx, tasks, theirs, grid.ClaimOptions{}))
				for _, key := range []string{mine, theirs} {
					wantError(t, worker.Ack(ctx, tasks, []byte(key), foreign.Token), grid.ErrFenced)
					wantError(t, worker.Nack(ctx, tasks, []byte(key), foreign.Token, grid.NackOptions{}), grid.ErrFenced)
					wantError(t, worker.Extend(ctx, tasks, []byte(key), foreign.Token, time.Hour), grid.ErrFenced)
					wantError(t, worker.Transact(ctx, func(tx *grid.Tx) error {
						return errors.Join(ticks.In(tx).Write(counter{Name: "a"}), ticks.In(tx).Write(counter{Name: "b"}),
							tx.Ack(&grid.Claim{Space: tasks, Entry: grid.Entry{Key: []byte(key)}, Token: foreign.Token}))
					}), grid.ErrFenced)
				}
				wantError(t, login("reader", "read:spacegrid.tasks:shop/*").Ack(ctx, tasks, own.Entry.Key, own.Token), grid.ErrDenied)
				next := make(chan error)
				go func() { next <- errorOf(m.Claim(ctx, tasks, mine, grid.ClaimOptions{Wait: time.Minute})) }()
				time.Sleep(time.Second) // the check of a token must not hand the task to a process that waits for it
				accesstest.Must(t, errors.Join(own.Extend(ctx, time.Minute), own.Nack(ctx, grid.NackOptions{}), <-next, foreign.Ack(ctx)))
			}, options...)
		})
	}
}

// A handle that was made from Unit.Grid before the deployment says so, instead of a panic.
func TestHandlesOfANilGrid(t *testing.T) {
	ctx, g := t.Context(), processingunit.New("shop").Grid()
	for name, use := range map[string]func() error{
		"sorted set": func() error { return errorOf(grid.SortedOf[string](g, "boards", "top").Put(ctx, "ann", 1)) },
		"list":       func() error { return errorOf(grid.ListOf[string](g, "boards", "next").Pop(ctx)) },
		"rate limit": func() error { return errorOf(g.Allow(ctx, "ann", grid.Rate{Count: 1, Per: time.Second}, 1)) },
		"lock":       func() error { return errorOf(g.Lock(ctx, "report", grid.LockOptions{})) },
		"method":     func() error { return errorOf(add.Call(ctx, g, counter{Name: "a"})) },
		"service":    func() error { return errorOf(faultyQuote.CallOnce(ctx, g, "1", counter{})) },
		"scatter":    func() error { return errorOf(faultyScatter.Call(ctx, g, counter{})) },
	} {
		t.Run(name, func(t *testing.T) {
			defer func() {
				if r := recover(); r != nil {
					t.Errorf("panic: %v", r)
				}
			}()
			if err := use(); !errors.Is(err, space.ErrInvalid) || !strings.Contains(err.Error(), "deployed") {
				t.Error(err)
			}
		})
	}
}
