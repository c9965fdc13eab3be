//go:build proof

package transactions

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"strconv"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
)

const (
	// callerCommand makes the test program a caller. It prints callerReady after callerWarmUp transfers.
	callerCommand = "caller"
	callerReady   = "ready"
	callerWarmUp  = 50
	// A caller transfers between hotAccounts, from callerLoops goroutines.
	hotAccounts = 4
	callerLoops = 8

	callersKilled = 20
	// lockLimit is how long after a caller's death its keys may be locked: a second, and the time that
	// the probing writes take by themselves.
	lockLimit = 1250 * time.Millisecond
	// lockedAtLeast is the wait from which a probe counts as having met a lock.
	lockedAtLeast = 150 * time.Millisecond

	coldStarts = 3
)

// runCaller transfers until it is killed, or until its standard input closes.
func runCaller(addrs []string) error {
	ctx := context.Background()
	g, err := grid.Dial(ctx, addrs...)
	if err != nil {
		return err
	}
	accounts, err := openAccounts(ctx, g)
	if err != nil {
		return err
	}
	ended := make(chan error)
	var l ledger
	for range callerLoops {
		go func() {
			for {
				if err := accounts.transfer(ctx, hotAccounts); err != nil {
					ended <- err
					return
				}
				if l.acknowledged.Add(1) == callerWarmUp {
					fmt.Fprintln(os.Stdout, callerReady)
				}
			}
		}()
	}
	go func() {
		_, err := io.Copy(io.Discard, os.Stdin)
		ended <- errors.Join(io.EOF, err)
	}()
	return <-ended
}

// A caller that is killed in the middle of its commits leaves whole transfers only, and no lock for
// more than about a second: neither for plain writes nor for transactions.
func killedCaller(t *testing.T) {
	s := newStage(t)
	s.openBank(t)
	accounts := s.accounts(t)
	var wait longest
	var transfers int64
	rounds, locked, resizing := 0, 0, s.resize(t)
	// A kill may fall between commits. Go on for a while if all of them did.
	for ; rounds < sized(callersKilled) || locked == 0 && !oneGroup(t) && rounds < callersKilled || resizing(); rounds++ {
		caller := value(s.Start("caller", append([]string{value(os.Executable())(t), callerCommand}, s.Addrs()...)...))(t)
		must(t, caller.AwaitLine(t.Context(), callerReady))
		time.Sleep(rand.N(100 * time.Millisecond))
		caller.Kill()
		killed := time.Now()
		if !caller.Killed() {
			t.Fatalf("the caller ended by itself: %s", caller.Tail())
		}
		var probes errgroup.Group
		for _, key := range accountKeys[:hotAccounts] {
			probes.Go(func() error {
				if rounds%2 == 0 {
					_, err := accounts.Change(t.Context(), key, grid.Add("balance", 0))
					return err
				}
				return accounts.g.Transact(t.Context(), func(tx *grid.Tx) error {
					_, err := accounts.In(tx).Change(key, grid.Add("balance", 0))
					return err
				})
			})
		}
		must(t, probes.Wait())
		wait.since(killed)
		if time.Since(killed) > lockedAtLeast {
			locked++
		}
		sum := value(accounts.totalByTransact(t.Context()))(t)
		must(t, sum.check(transfers+callerWarmUp, stamp))
		transfers = sum.sum / (2 * stamp)
	}
	figure(t, "callers_killed", rounds)
	figure(t, "callers_that_left_locks", locked)
	figure(t, "longest_lock_ms", wait.milliseconds())
	if locked == 0 && !oneGroup(t) { // a commit within one group prepares nothing
		t.Error("no caller left a lock: the run shows nothing")
	}
	if wait.milliseconds() > lockLimit.Milliseconds() {
		t.Errorf("a key was locked for %d ms after its caller's death, more than %v", wait.milliseconds(), lockLimit)
	}
}

// A cold start completes the transactions that were decided and aborts those that were only prepared.
// The members stop under transfers, and with one transaction of each kind that was left on purpose.
func coldStart(t *testing.T) {
	s := newStage(t)
	b := s.openBank(t)
	for round := range sized(coldStarts) {
		t.Run(strconv.Itoa(round+1), func(t *testing.T) {
			transfers := b.transfer(t, s)
			b.awaitTransfers(t, 50)
			g := s.dial(t)
			decided, undecided := abandon(t, g, 2*round, true), abandon(t, g, 2*round+1, false)
			must(t, s.StopAll())
			transfers.Cancel()
			for _, m := range s.All() {
				must(t, m.RemoveLogs())
			}
			s.start(t)
			transfers.Stop()
			b.audit(t, s)
			port := s.redis(t, 0)
			for keys, want := range map[[2]string]int64{decided: 2, undecided: 1} {
				for _, key := range keys {
					if got := value(port.Incr(t.Context(), key).Result())(t); got != want {
						t.Errorf("INCR %s gives %d, want %d", key, got, want)
					}
				}
			}
		})
	}
	figure(t, "cold_starts", sized(coldStarts))
	figure(t, "cold_start_transfers", b.entries.acknowledged.Load()+b.strings.acknowledged.Load())
}

// abandon acts as a coordinator that dies. It prepares a write of 1 to the second of two new keys, and
// if decide is set, commits a write of 1 to the first in the home partition. It finishes nothing.
func abandon(t *testing.T, g *grid.Grid, n int, decide bool) (keys [2]string) {
	const lease = cluster.TxnTime // far longer than the members take to stop
	partition := func(key string) space.PartitionID { return space.PartitionOf([]byte(key), g.Partitions()) }
	keys[0] = fmt.Sprintf("home:%d", n)
	for i := 0; keys[1] == "" || partition(keys[1]) == partition(keys[0]); i++ {
		keys[1] = fmt.Sprintf("participant:%d:%d", n, i)
	}
	def, home := value(g.Describe(t.Context(), grid.DefaultSpace))(t), partition(keys[0])
	until := value(g.Clock(t.Context(), home))(t).Add(lease)
	send := func(key string, prepare space.Op) {
		prepare.Code, prepare.Home, prepare.Target = space.OpPrepare, home, uint64(until)
		prepare.Txn = space.TxnID{Session: 1, Number: uint64(n + 1)}
		write := space.Op{Code: space.OpWrite, Space: def.ID, Key: []byte(key), Value: []byte("1"), Kind: space.KindBytes}
		c := &cluster.Call{Partition: partition(key), Ops: []space.Op{prepare, write}, Once: true}
		g.Router().Do(t.Context(), []*cluster.Call{c})
		must(t, errors.Join(c.Err, c.Reply.Code.Err()))
	}
	send(keys[1], space.Op{Lease: lease})
	if decide {
		send(keys[0], space.Op{Flags: space.FlagCommit, Value: space.AppendPartitions(nil, []space.PartitionID{partition(keys[1])})})
	}
	return keys
}
