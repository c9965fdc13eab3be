//go:build proof

package transactions

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/workload"
	"github.com/spacegrid/spacegrid/internal/proof/check"
)

func releasedProgram(t *testing.T) string {
	if *released == "" {
		t.Skip("give the program of release 0.4.6 with -transactions.released")
	}
	return *released
}

// A member of 0.4.6 leads partitions and runs MULTI for its Redis port, beside new members and clients.
// Transfers stay whole, reads of one moment are refused, and they work once the upgrade, made under the
// same transfers, is finished.
func oldMember(t *testing.T) {
	program, s := releasedProgram(t), planStage(t)
	old := s.Member(1)
	old.Use(program)
	s.start(t)
	value(s.AwaitSpread(t.Context(), s.Members()))(t)
	b, accounts, port := s.openBank(t), s.accounts(t), s.redis(t, old.Index())
	// 0.4.6 applies a MULTI within one partition in part when it meets a lock.
	b.avoid = func(keys [2]string) bool {
		return space.PartitionOf([]byte(keys[0]), accounts.g.Partitions()) == space.PartitionOf([]byte(keys[1]), accounts.g.Partitions())
	}
	transfers := b.transfer(t, s)
	byOld := sized(100)
	for range byOld {
		await(t, "a transfer through the old member", func(ctx context.Context) error { return b.transferByMulti(ctx, port) })
	}
	b.awaitTransfers(t, sized[int64](200))
	consistent := func() (total, error) { return accounts.totalByQuery(t.Context(), grid.QueryOptions{Consistent: true}) }
	if _, err := consistent(); !errors.Is(err, grid.ErrInvalid) {
		t.Errorf("a consistent query beside an old member: %v, want ErrInvalid", err)
	}
	transfers.Stop()
	b.audit(t, s)

	transfers = b.transfer(t, s)
	must(t, old.Stop())
	old.Use(s.Binary())
	s.start(t)
	await(t, "finish the upgrade", func(context.Context) error {
		_, err := run(t.Context(), s.Binary(), "upgrade", "finish", "--addr", old.Addr())
		return err
	})
	reads := sized(500)
	for range reads {
		must(t, b.entries.verify(consistent))
	}
	b.awaitTransfers(t, 10)
	transfers.Stop()
	b.audit(t, s)
	figure(t, "old_member_execs", byOld)
	figure(t, "old_member_reads_after_upgrade", reads)
}

// probeAccount is an account of the workload bank. Each bank has probeAccounts, which hold probeTotal.
type probeAccount struct {
	ID      string `grid:"id,key"`
	Place   string `grid:"place,routing"`
	Bank    string `grid:"bank,index"`
	Balance int64  `grid:"balance"`
}

const (
	probeSpace    = "chaos-accounts"
	probeAccounts = 4
	probeTotal    = 400
)

// A client of 0.4.6 commits with its own protocol in a grid at the newest level. It runs the workload
// bank, whose checker must pass, while a new client rewrites the same accounts in transactions and
// reads them at one moment.
func oldClient(t *testing.T) {
	program, s := releasedProgram(t), newStage(t)
	g := s.dial(t)
	if level := g.Router().State().Level; level < space.LevelSnapshots {
		t.Fatalf("the grid is at level %d", level)
	}
	accounts := value(grid.OpenSpace[probeAccount](t.Context(), g, probeSpace))(t)
	var reads, rewrites atomic.Int64
	l := newLoad(t)
	for range 4 {
		l.repeat(transferPause, func(ctx context.Context) error {
			var spread []probeAccount // of the bank that has each account in another partition
			var sum int64
			for a, err := range accounts.QueryWith(ctx, nil, grid.QueryOptions{Consistent: true}) {
				if err != nil {
					return err
				}
				if strings.HasPrefix(a.Bank, "outer") {
					spread, sum = append(spread, a), sum+a.Balance
				}
			}
			if len(spread) < probeAccounts {
				return nil // it is being opened
			}
			if reads.Add(1); sum != probeTotal {
				return fmt.Errorf("%w: %+v", errWrongSum, spread)
			}
			defer rewrites.Add(1)
			pair := rand.Perm(probeAccounts)[:2]
			return g.Transact(ctx, func(tx *grid.Tx) error {
				for _, i := range pair {
					a, err := accounts.In(tx).Read(grid.RoutedKey{Routing: spread[i].Place, Key: spread[i].ID})
					if err == nil {
						err = accounts.In(tx).Write(a)
					}
					if err != nil {
						return err
					}
				}
				return nil
			})
		})
	}
	history := filepath.Join(t.TempDir(), "history.jsonl")
	out, err := run(t.Context(), program, "chaos", "probe", "--workload", "bank", "--addr", strings.Join(s.Addrs(), ","),
		"--time", max(sized(10*time.Second), 2*time.Second).String(), "--out", history)
	l.Stop()
	must(t, err)
	t.Logf("the old client: %s", out)
	if rewrites.Load() == 0 {
		t.Error("the new client never met the old one's accounts")
	}
	var transfers, failures int
	for line := range bytes.Lines(value(os.ReadFile(history))(t)) {
		var op workload.Op
		must(t, json.Unmarshal(line, &op))
		if op.Kind == "transfer" && op.Outcome == check.Done {
			transfers++
		} else if op.Error != "" && !strings.Contains(op.Error, "too little") {
			if failures++; failures == 1 {
				t.Logf("the first failure of the old client: %s of %s: %s", op.Kind, op.Key, op.Error)
			}
		}
	}
	figure(t, "old_client_transfers", transfers)
	figure(t, "old_client_failures", failures)
	figure(t, "old_client_reads_beside", reads.Load())
	figure(t, "old_client_transactions_beside", rewrites.Load())
}
