//go:build proof

package transactions

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab/labtest"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

const (
	readsWanted = 10_000
	// exportsWanted is lower, because each export is a process.
	exportsWanted = 500
	backupsWanted = 20
	killsWanted   = 5
	// shortReads is the most reads of one kind that the short form waits for.
	shortReads = 50
	// readsTime bounds the time for all reads, and resizeReadsTime does in a grid that grows to five members meanwhile.
	readsTime       = 150 * time.Second
	resizeReadsTime = 6 * time.Minute
	// failurePause follows a read that got no answer.
	failurePause = 20 * time.Millisecond
)

// readerKit is what a reader may use: a client, and the Redis port and address of one member.
type readerKit struct {
	accounts goAccounts
	port     *redis.Client
	addr     string
}

// readKind is one way to read all accounts, with its counts.
type readKind struct {
	name    string
	ledger  *ledger
	wanted  int64
	readers int // for each member
	read    func(context.Context, readerKit) (total, error)

	answered, wrong, failed atomic.Int64
	firstWrong, lastFailure atomic.Pointer[error]
}

func (k *readKind) step(ctx context.Context, kit readerKit) {
	err := k.ledger.verify(func() (total, error) { return k.read(ctx, kit) })
	switch {
	case err == nil:
		k.answered.Add(1)
	case errors.Is(err, errWrongSum):
		k.answered.Add(1)
		k.wrong.Add(1)
		k.firstWrong.CompareAndSwap(nil, &err)
	default:
		k.failed.Add(1)
		k.lastFailure.Store(&err)
		time.Sleep(failurePause)
	}
}

// Under transfers, with leaders killed, every read of one moment has whole transfers only, and all that
// were acknowledged before it. A plain query in the same run must see parts, or the run shows nothing.
func readsOfOneMoment(t *testing.T) {
	s := newStage(t)
	b := s.openBank(t)
	n := int64(sized(readsWanted))
	plain := &readKind{name: "plain_query", ledger: &b.entries, wanted: max(n/10, 300), readers: 1, read: func(ctx context.Context, r readerKit) (total, error) {
		return r.accounts.totalByQuery(ctx, grid.QueryOptions{})
	}}
	kinds := []*readKind{
		plain,
		{name: "mget", ledger: &b.strings, wanted: n, readers: 6, read: totalByMGet},
		{name: "multi", ledger: &b.strings, wanted: n, readers: 6, read: func(ctx context.Context, r readerKit) (total, error) {
			return totalByMulti(ctx, r.port)
		}},
		{name: "transact", ledger: &b.entries, wanted: n, readers: 32, read: func(ctx context.Context, r readerKit) (total, error) {
			return r.accounts.totalByTransact(ctx)
		}},
		{name: "query", ledger: &b.entries, wanted: n, readers: 6, read: func(ctx context.Context, r readerKit) (total, error) {
			return r.accounts.totalByQuery(ctx, grid.QueryOptions{Consistent: true})
		}},
		{name: "aggregate", ledger: &b.entries, wanted: n, readers: 6, read: totalByAggregate},
		{name: "watch", ledger: &b.entries, wanted: n, readers: 6, read: totalByWatch},
		{name: "export", ledger: &b.entries, wanted: int64(sized(exportsWanted)), readers: 1, read: s.totalByExport},
	}
	var kits []readerKit
	for _, m := range s.All() {
		kits = append(kits, readerKit{s.accounts(t), s.redis(t, m.Index()), m.Addr()})
	}
	transfers := b.transfer(t, s)
	b.awaitTransfers(t, 10)
	kills, resizing := s.killLeaders(transfers), s.resize(t)
	readers := newLoad(t)
	for _, k := range kinds {
		if short() {
			k.readers, k.wanted = 1, min(k.wanted, shortReads)
		}
		for _, kit := range slices.Repeat(kits, k.readers) {
			readers.repeat(0, func(ctx context.Context) error {
				// A kind that has its count goes on slowly, so that it meets every kill. With one group a plain query is
				// one short request, and needs many tries to see a part of a transfer.
				if k.answered.Load() < k.wanted || k == plain && k.wrong.Load() == 0 || backoff.Pause(readers.Running(), time.Second) {
					k.step(ctx, kit)
				}
				return nil
			})
		}
	}
	limit := readsTime
	if *resize {
		limit = resizeReadsTime
	}
	err := lab.Poll(t.Context(), limit, "enough reads and kills", func(context.Context) error {
		for _, k := range kinds {
			if k.answered.Load() < k.wanted {
				return fmt.Errorf("%s has %d answers of %d", k.name, k.answered.Load(), k.wanted)
			}
		}
		if plain.wrong.Load() == 0 {
			return errors.New("no plain query has seen a part of a transfer")
		}
		if kills.Load() < int64(sized(killsWanted)) {
			return fmt.Errorf("%d kills", kills.Load())
		}
		return nil
	})
	if err != nil {
		t.Error(err)
	}
	labtest.AwaitResized(resizing)
	b.awaitTransfers(t, 10) // beside the readers
	readers.Stop()
	transfers.Stop()
	for _, k := range kinds {
		figure(t, k.name+"_reads", k.answered.Load())
		figure(t, k.name+"_wrong", k.wrong.Load())
		figure(t, k.name+"_failed", k.failed.Load())
		if failure := k.lastFailure.Load(); failure != nil {
			t.Logf("the last failure of %s: %v", k.name, *failure)
		}
		if k != plain && k.wrong.Load() > 0 {
			t.Errorf("%s: %d of %d reads were wrong; the first: %v", k.name, k.wrong.Load(), k.answered.Load(), *k.firstWrong.Load())
		}
	}
	if plain.wrong.Load() == 0 {
		t.Error("no plain query saw a part of a transfer: the transfers are too rare to show anything")
	}
	figure(t, "reads_kills", kills.Load())
	figure(t, "reads_transfers", b.entries.acknowledged.Load()+b.strings.acknowledged.Load())
	b.audit(t, s)
}

func totalByMGet(ctx context.Context, r readerKit) (sum total, err error) {
	values, err := r.port.MGet(ctx, accountKeys...).Result()
	for _, v := range values {
		if balance, err := strconv.ParseInt(fmt.Sprint(v), 10, 64); err == nil {
			sum.add(balance)
		}
	}
	return sum, err
}

func totalByAggregate(ctx context.Context, r readerKit) (sum total, err error) {
	result, err := r.accounts.Aggregate(ctx, nil, grid.Count(), grid.Sum("balance"), grid.Consistent())
	if err != nil {
		return sum, err
	}
	return total{accounts: result.Rows[0].Values[0].(int64), sum: result.Rows[0].Values[1].(int64)}, nil
}

// totalByWatch adds up the snapshot of a watch. A partition that is reset starts over.
func totalByWatch(ctx context.Context, r readerKit) (sum total, err error) {
	w, err := r.accounts.g.Watch(ctx, accountSpace, grid.WatchOptions{Consistent: true})
	if err != nil {
		return sum, err
	}
	var seen []grid.Event
	for e, err := range w.Events(ctx) {
		switch {
		case err != nil:
			return sum, err
		case e.Kind == grid.Snapshot:
			e.Entry.Value = bytes.Clone(e.Entry.Value)
			seen = append(seen, e)
		case e.Kind == grid.Reset:
			seen = slices.DeleteFunc(seen, func(old grid.Event) bool { return old.Partition == e.Partition })
		case e.Kind == grid.SnapshotEnd:
			for _, e := range seen {
				var a account
				if grid.Unmarshal(e.Entry.Value, &a) == nil {
					sum.add(a.Balance)
				}
			}
			return sum, nil
		case e.Kind != grid.Mark:
			return sum, fmt.Errorf("%w: an event of kind %d came before the end of the snapshot", errWrongSum, e.Kind)
		}
	}
	return sum, errors.Join(errors.New("the watch ended within its snapshot"), ctx.Err())
}

func (s *stage) totalByExport(ctx context.Context, r readerKit) (sum total, err error) {
	out, err := run(ctx, s.Binary(), "export", accountSpace, "--addr", r.addr)
	for line := range bytes.Lines(out) {
		var a struct {
			Balance int64 `json:"balance"`
		}
		if json.Unmarshal(line, &a) == nil {
			sum.add(a.Balance)
		}
	}
	return sum, err
}

// backup is a file of a whole grid, with the bounds of how many transfers it has of each kind.
type backup struct {
	file                      string
	leastEntries, mostEntries int64
	leastStrings, mostStrings int64
}

// Every backup that was made under transfers, with leaders killed, restores to a grid that has whole
// transfers only, and all that were acknowledged before the backup began.
func backupsOfOneMoment(t *testing.T) {
	dir := t.TempDir()
	var backups []backup
	// Grids use the same addresses, so each one ends, with its subtest, before the next begins.
	if !t.Run("make", func(t *testing.T) { backups = makeBackups(t, dir) }) {
		return
	}
	restored, wrong := 0, 0
	for _, b := range backups {
		t.Run(filepath.Base(b.file), func(t *testing.T) {
			s := planStage(t)
			for _, m := range s.All() {
				args := []string{"store", "restore", b.file, m.Dir()}
				if !*resize { // with --member, a backup of five members waits for all five
					args = append(args, "--member", m.Name())
				}
				value(run(t.Context(), s.Binary(), args...))(t)
			}
			must(t, s.StartAll())
			must(t, s.AwaitReady(t.Context()))
			entries, strings := s.totals(t)
			restored++
			if err := errors.Join(entries.check(b.leastEntries, b.mostEntries), strings.check(b.leastStrings, b.mostStrings)); err != nil {
				wrong++
				t.Error(err)
			}
		})
	}
	figure(t, "backups_restored", restored)
	figure(t, "backups_wrong", wrong)
}

// backupPause spreads the backups over several kills.
const backupPause = 700 * time.Millisecond

// resizePause is added to it in a grid that resizes, to spread them over a cycle.
const resizePause = 3 * time.Second

func makeBackups(t *testing.T, dir string) (backups []backup) {
	s := newStage(t)
	bank := s.openBank(t)
	transfers := bank.transfer(t, s)
	kills, resizing, failed := s.killLeaders(transfers), s.resize(t), 0
	for len(backups) < sized(backupsWanted) || resizing() {
		if time.Sleep(backupPause); *resize {
			time.Sleep(resizePause)
		}
		b := backup{file: filepath.Join(dir, fmt.Sprintf("backup-%d", len(backups)+1))}
		await(t, "make a backup", func(context.Context) error {
			ctx, cancel := context.WithTimeout(t.Context(), requestTime)
			defer cancel()
			b.leastEntries, b.leastStrings = bank.entries.acknowledged.Load(), bank.strings.acknowledged.Load()
			_, err := run(ctx, s.Binary(), "store", "snapshot", "--cluster", b.file, "--addr", strings.Join(s.Addrs(), ","))
			if err != nil {
				failed++
			}
			return err
		})
		b.mostEntries, b.mostStrings = bank.entries.begun.Load(), bank.strings.begun.Load()
		backups = append(backups, b)
	}
	transfers.Stop()
	figure(t, "backups_failed", failed)
	figure(t, "backups_kills", kills.Load())
	figure(t, "backups_transfers", bank.entries.acknowledged.Load()+bank.strings.acknowledged.Load())
	bank.audit(t, s)
	return backups
}
