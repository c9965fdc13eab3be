package grid_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/wire"
	"github.com/spacegrid/spacegrid/internal/sys/wake"
)

const hotPurse = "{hot}"

// A transaction that must be the first of its batch waits again if an older one has got ahead of it. It must be
// first if it needs a version, and below level 9 if it has several partitions.
func TestARequeuedTransactionWaitsBehindAnOlderOne(t *testing.T) {
	const others = 8
	for level, reads := range map[space.Level]bool{space.LevelSnapshots - 1: false, space.NewestLevel: true} {
		synctest.Test(t, func(t *testing.T) {
			g := dialAt(t, level)
			purses, err := grid.OpenSpace[purse](t.Context(), g, "purses")
			if err != nil {
				t.Fatal(err)
			}
			var calls sync.WaitGroup
			transact := func(timeout time.Duration, f func(*grid.Tx) error) {
				calls.Go(func() {
					ctx, cancel := context.WithTimeout(t.Context(), timeout)
					defer cancel()
					if err := g.Transact(ctx, f); err != nil {
						t.Error(err)
					}
				})
				synctest.Wait()
			}
			queued := make(chan struct{}, 1)
			transact(10*time.Second, startQueue(t.Context(), purses, queued))
			<-queued
			// The first batch has 10 s, so it passes over the older transaction and admits the younger one.
			// Both deadlines suit the second batch.
			transact(8500*time.Millisecond, func(tx *grid.Tx) error { return purses.In(tx).Write(purse{hotPurse, 2}) })
			transact(9100*time.Millisecond, func(tx *grid.Tx) (err error) {
				if reads {
					if e, err := tx.Read("purses", []byte(hotPurse)); err == nil && e.Version == 0 {
						t.Errorf("level %d: an entry without a version", level)
					}
				}
				for i := range others {
					err = errors.Join(err, purses.In(tx).Write(purse{fmt.Sprint(i), -1}))
				}
				return errors.Join(err, purses.In(tx).Write(purse{hotPurse, 3}))
			})
			calls.Wait()
			if p, err := purses.Read(t.Context(), hotPurse); err != nil || p.Coins != 3 {
				t.Errorf("level %d: the purse has %d coins, want 3 (%v)", level, p.Coins, err)
			}
			if n, err := g.Count(t.Context(), "purses", grid.Template{"coins": -1}); n != others || err != nil {
				t.Errorf("level %d: %d of %d writes to other partitions, %v", level, n, others, err)
			}
		})
	}
}

// startQueue returns a transaction that starts a queue for the hot purse, by a conflict in its first run. Its second run
// signals queued, and takes 50 ms.
func startQueue(ctx context.Context, purses *grid.Space[purse], queued chan struct{}) func(*grid.Tx) error {
	conflicted := false
	return func(tx *grid.Tx) error {
		if _, err := purses.In(tx).Read(hotPurse); err != nil && !errors.Is(err, grid.ErrNotFound) {
			return err
		}
		if conflicted {
			wake.Signal(queued)
			time.Sleep(50 * time.Millisecond) // simulated by synctest
		} else if _, err := purses.Write(ctx, purse{Owner: hotPurse}); err != nil {
			return err
		}
		conflicted = true
		return purses.In(tx).Write(purse{hotPurse, 1})
	}
}

// dialAt starts a member on a simulated network, and returns a client that uses only what a level offers. Package gridtest would
// have the API of units compiled again for this package's tests.
func dialAt(t *testing.T, level space.Level) *grid.Grid {
	t.Helper()
	network := wire.NewNetwork()
	member, err := grid.Open(context.WithoutCancel(t.Context()), grid.Config{
		Name: "m1", Listen: "m1:1", Partitions: 12, Expect: 1,
		Tune: func(n *cluster.NodeConfig) {
			n.Network = cluster.Network{Listen: network.Listen, Dial: network.Dialer("m1"), Gossip: cluster.NewMemNet(1).Transport("m1")}
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		member.Close()
		time.Sleep(5 * time.Second) // simulated by synctest; the timers of gossip run out
	})
	if err := member.Ready(t.Context()); err != nil {
		t.Fatal(err)
	}
	g, err := grid.DialWith(t.Context(), func(ctx context.Context, addr string) (net.Conn, error) { return network.Dialer("client")(ctx, addr) }, "m1:1")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { g.Close() })
	grid.LimitLevel(g, level)
	return g
}

// Below level 25 a job cannot wait for the tables, and its transaction changes nothing.
func TestJobAfterStoredNeedsItsLevel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := dialAt(t, space.LevelIndexChecks-1)
		purses, err := grid.OpenSpace[purse](t.Context(), g, "purses")
		if err != nil {
			t.Fatal(err)
		}
		job, err := grid.FieldsOf(map[string]any{"n": 1})
		if err == nil {
			err = g.Transact(t.Context(), func(tx *grid.Tx) error {
				return tx.WriteAfterStored("purses", grid.Entry{Key: []byte("a"), Kind: grid.Fields, Value: job})
			})
		}
		if !errors.Is(err, grid.ErrInvalid) || !strings.Contains(err.Error(), "upgrade finish") {
			t.Errorf("the transaction gets %v", err)
		}
		if _, err := purses.Read(t.Context(), "a"); !errors.Is(err, grid.ErrNotFound) {
			t.Errorf("a read of the job gets %v", err)
		}
	})
}
