//go:build proof

package backups

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/backup/repo"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab/labtest"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/timed"
)

const (
	accounts      = 100
	callers       = 4
	transferPause = 20 * time.Millisecond
	timedPause    = 200 * time.Millisecond
	killPause     = 6 * time.Second
	// faultTime is how long leaders are killed, before the bucket is away and after.
	faultTime = 25 * time.Second
	// slack is how far from the restored time a transfer may be on the wrong side.
	slack = time.Second
)

var (
	away     = flag.Duration("backups.away", time.Minute, "how long the bucket does not answer")
	restores = flag.Int("backups.restores", 20, "the number of times to restore to")
	seed     = flag.Uint64("backups.seed", 1, "seeds the leases, the delays and the jumps of the clocks")
)

// entry is an account, or the receipt that a transfer writes in the same transaction.
type entry struct {
	ID      string `grid:"id,key"`
	Balance int64  `grid:"balance"`
}

// transfer is what its caller knows of one.
type transfer struct {
	id                  string
	begun, acknowledged time.Time // acknowledged is zero if it failed, or if its outcome is unknown
}

// history is the clients' record of a grid that was backed up.
type history struct {
	transfers []transfer
	timed     *timed.Workload
	jumps     []*timed.Jump
}

// drawTime returns a time of a backup that is outside the jumps of the clocks.
func (h *history) drawTime(from, until time.Time) time.Time {
	for {
		at := from.Add(rand.N(until.Sub(from)))
		if !slices.ContainsFunc(h.jumps, func(j *timed.Jump) bool { return j.Covers(at) }) {
			return at
		}
	}
}

// Transfers across partitions run while clocks jump and return, leaders are killed and the bucket is away. A restore to
// any time outside a jump, into another number of members and within their memory limit, has a sum of 0, the transfers
// that were acknowledged before, and none that began after. Leases, locks, claims and delays keep their end. Damage is found by name, and wrong settings are named.
func TestRestoresUnderFaults(t *testing.T) {
	s3 := startS3(t)
	url := s3.url("shop")
	var h *history
	// Grids use the same addresses, so each one ends, with its subtest, before the next begins.
	if !t.Run("transfers", func(t *testing.T) { h = backUpTransfers(t, s3, url) }) {
		return
	}
	spans := listSpans(t, url)
	from, until := spans[0].Snapshots[0].At, spans[len(spans)-1].Until
	t.Logf("%d transfers, %d snapshots in %s", len(h.transfers), len(spans.Snapshots()), until.Sub(from))
	for i := range *restores {
		at, members, memory := h.drawTime(from, until), []int{1, 2, 1, 4, 5}[i%5], leastMemory<<rand.IntN(2)
		t.Run(fmt.Sprintf("%s into %d", at.Sub(from).Round(time.Millisecond), members), func(t *testing.T) {
			s := newStage(t, members, "--restore-from", url, "--restore-to", at.Format(time.RFC3339Nano), "--max-memory", strconv.Itoa(memory))
			h.audit(t, s, at, slack)
			s.checkMemory(t, memory)
			if warnings := regexp.MustCompile(`.*level=(WARN|ERROR).*`).FindAllString(s.logs(t), -1); len(warnings) > members {
				t.Errorf("%d warnings, such as %s", len(warnings), warnings[0])
			}
		})
	}
	t.Run("another cluster", func(t *testing.T) { refusals(t, s3, url) })
	t.Run("damage", func(t *testing.T) { damage(t, s3, url, spans[0].Snapshots[0].Log) })
}

// The short form backs up to a directory while the clocks jump once and one leader is killed. A restore to a time
// after the jump has a sum of 0, and what was acknowledged during the jump. A restore to the end has everything. How exact
// the time is depends on the machine's load, so only the long form checks that.
func TestRestoresFromADirectory(t *testing.T) {
	t.Setenv("BACKUP_KEY", encryptionKey)
	url := "file://" + t.TempDir() + "?encryption-key=env:BACKUP_KEY"
	var h *history
	if !t.Run("transfers", func(t *testing.T) {
		s := newSource(t)
		load := s.startTransfers(t, url)
		load.awaitProgress(t)
		load.jump(t, s, url)
		leader, err := s.AwaitBusiest(t.Context())
		must(t, err)
		s.restart(t, leader)
		load.awaitProgress(t)
		h = load.finish()
		_, err = s.backup(t, "now", "b")
		must(t, err)
	}) {
		return
	}
	_, err := backup(t, "verify", "--from", url)
	must(t, err)
	spans := listSpans(t, url)
	t.Run("middle", func(t *testing.T) {
		jump := h.jumps[0]
		at := jump.Until.Add(spans[len(spans)-1].Until.Sub(jump.Until) / 2)
		s := newStage(t, 1, "--restore-from", url, "--restore-to", at.Format(time.RFC3339Nano), "--max-memory", strconv.Itoa(leastMemory))
		h.audit(t, s, at, at.Sub(jump.Until)+slack)
		s.checkMemory(t, leastMemory)
	})
	t.Run("end", func(t *testing.T) {
		h.audit(t, newStage(t, 2, "--restore-from", url, "--groups", "2"), time.Now(), 0)
	})
}

// listSpans returns the catalog of a backup, whose spans must have ended only at steps of the clock.
func listSpans(t *testing.T, url string) (spans repo.Catalog) {
	listed, err := backup(t, "list", "--from", url, "-o", "json")
	must(t, err)
	must(t, json.Unmarshal([]byte(listed), &spans))
	if slices.ContainsFunc(spans[:len(spans)-1], func(s repo.Span) bool { return !s.Stepped }) {
		t.Fatalf("the changelogs have outlasted the faults, and yet there are gaps: %s", listed)
	}
	return spans
}

// transferLoad makes transfers in the background.
type transferLoad struct {
	*labtest.Load
	history
	due          []*timed.Jump
	made         [callers][]transfer
	acknowledged atomic.Int64
}

// startTransfers adds a backup to url, and starts the callers.
func (s stage) startTransfers(t *testing.T, url string) *transferLoad {
	labtest.StartWhole(t, s.Lab)
	g := s.dial(t)
	bank, err := grid.OpenSpace[entry](t.Context(), g, "bank")
	must(t, err)
	s.addBackup(t, url, "--every", "30s", "--keep", "1h")

	l := &transferLoad{Load: labtest.NewLoad(t), history: history{timed: timed.New(*seed)}}
	l.due = []*timed.Jump{l.timed.DrawJump(), l.timed.DrawJump()}
	l.Repeat(timedPause, func(int) error {
		_ = l.timed.Step(t.Context(), g) // the workload records a failure
		return nil
	})
	for c := range callers {
		l.Repeat(transferPause, func(n int) error {
			x := transfer{id: fmt.Sprintf("receipt-%d-%d", c, n), begun: time.Now()}
			if g.Transact(t.Context(), func(tx *grid.Tx) error { return move(tx, bank, x.id) }) == nil {
				x.acknowledged = time.Now()
				l.acknowledged.Add(1)
			}
			l.made[c] = append(l.made[c], x)
			return nil
		})
	}
	return l
}

// awaitProgress waits until as many more transfers are acknowledged as there are accounts.
func (l *transferLoad) awaitProgress(t *testing.T) {
	goal := l.acknowledged.Load() + accounts
	await(t, "transfers go on", func(context.Context) error {
		if n := l.acknowledged.Load(); n < goal {
			return fmt.Errorf("%d of %d", n, goal)
		}
		return nil
	})
}

// jump sets the clocks wrong for some transfers.
func (l *transferLoad) jump(t *testing.T, s stage, url string) {
	j := l.due[len(l.jumps)]
	j.Run(t, s.Lab, openRepository(t, url), func() { l.awaitProgress(t) })
	l.jumps = append(l.jumps, j)
}

// finish stops the load and returns its record.
func (l *transferLoad) finish() *history {
	l.Stop()
	l.transfers = slices.Concat(l.made[:]...)
	return &l.history
}

func backUpTransfers(t *testing.T, s3 *s3Server, url string) *history {
	s := newSource(t)
	load := s.startTransfers(t, url)
	load.jump(t, s, url)
	resizing := labtest.Resize(t, s.Lab)
	s.killLeaders(t, func() bool { return false })
	gone := time.Now()
	must(t, s3.process.Signal(syscall.SIGSTOP))
	time.Sleep(*away)
	back := time.Now()
	must(t, s3.process.Signal(syscall.SIGCONT))
	s.killLeaders(t, resizing)
	load.jump(t, s, url)
	load.awaitProgress(t)
	all := load.finish()
	_, err := s.backup(t, "now", "b")
	must(t, err)

	var slowest time.Duration
	for _, x := range all.transfers {
		if x.begun.After(gone) && x.begun.Before(back) {
			slowest = max(slowest, x.acknowledged.Sub(x.begun))
		}
	}
	t.Logf("the slowest transfer while the bucket was away took %s", slowest)
	if logs := s.logs(t); strings.Contains(logs, secretKey) || strings.Contains(logs, encryptionKey) || strings.Contains(logs, accessKey) {
		t.Error("a log has a secret")
	}
	return all
}

func move(tx *grid.Tx, bank *grid.Space[entry], receipt string) error {
	amount := 1 + rand.Int64N(1000)
	for _, account := range rand.Perm(accounts)[:2] {
		id := strconv.Itoa(account)
		e, err := bank.In(tx).Read(id)
		if err != nil && !errors.Is(err, grid.ErrNotFound) {
			return err
		}
		if err := bank.In(tx).Write(entry{id, e.Balance + amount}); err != nil {
			return err
		}
		amount = -amount
	}
	return bank.In(tx).Write(entry{ID: receipt})
}

// killLeaders kills one member after another for faultTime, and then while more returns true. With several groups each
// leads one, and one member hosts the backup.
func (s stage) killLeaders(t *testing.T, more func() bool) {
	for i, began := 0, time.Now(); time.Since(began) < faultTime || more(); i++ {
		time.Sleep(killPause)
		present := s.Present()
		s.restart(t, present[i%len(present)])
	}
}

// restart kills a member, and starts it again when others lead its groups.
func (s stage) restart(t *testing.T, m *lab.Member) {
	m.Kill()
	await(t, "every group has a new leader", s.Led)
	must(t, m.Start())
	await(t, "all replicas vote", s.Whole)
}

func (h *history) audit(t *testing.T, s stage, at time.Time, limit time.Duration) {
	g := s.dial(t)
	h.timed.Audit(t, g, at, limit)
	bank, err := grid.OpenSpace[entry](t.Context(), g, "bank")
	must(t, err)
	sum, has := int64(0), map[string]bool{}
	for e, err := range bank.Query(t.Context(), nil) {
		must(t, err)
		sum, has[e.ID] = sum+e.Balance, true
	}
	if sum != 0 {
		t.Errorf("the sum is %d", sum)
	}
	var worst time.Duration
	for _, x := range h.transfers {
		if has[x.id] {
			worst = max(worst, x.begun.Sub(at))
		} else if !x.acknowledged.IsZero() {
			worst = max(worst, at.Sub(x.acknowledged))
		}
	}
	if t.Logf("%d entries, exact to %s", len(has), worst); worst > limit {
		t.Errorf("a transfer is on the wrong side by %s", worst)
	}
}

func refusals(t *testing.T, s3 *s3Server, url string) {
	t.Setenv("WRONG", "neither-a-key-nor-the-encryption-key")
	s := newStage(t, 1)
	for to, want := range map[string]string{
		url: "backups of another cluster",
		strings.Replace(url, "BACKUP_KEY", "WRONG", 1):                           "wrong encryption key",
		s3.url("new") + "&access-key=env:WRONG&secret-key=env:WRONG":             "access key is unknown",
		s3.url("new") + "&access-key=env:AWS_ACCESS_KEY_ID&secret-key=env:WRONG": "secret key is wrong",
	} {
		if _, err := s.backup(t, "add", "b", "--to", to); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
	if _, err := backup(t, "list", "--from", strings.Replace(url, bucket, "absent", 1)); !strings.Contains(fmt.Sprint(err), "no bucket") {
		t.Errorf("an absent bucket: %v", err)
	}
}

func damage(t *testing.T, s3 *s3Server, url string, first uint64) {
	ctx := t.Context()
	_, err := backup(t, "verify", "--from", url)
	must(t, err)
	changed, missing := fmt.Sprintf("shop/snapshots/%012d/000001", first), fmt.Sprintf("shop/log/000000000/%03d", first+2)
	object, err := s3.client.GetObject(ctx, bucket, changed, minio.GetObjectOptions{})
	must(t, err)
	b, err := io.ReadAll(object)
	must(t, errors.Join(err, object.Close()))
	b[len(b)/2]++
	must(t, errors.Join(s3.put(ctx, changed, string(b)), s3.client.RemoveObject(ctx, bucket, missing, minio.RemoveObjectOptions{})))
	_, err = backup(t, "verify", "--from", url)
	if said := fmt.Sprint(err); !strings.Contains(said, changed+" does not match") || !strings.Contains(said, missing+" is missing") {
		t.Errorf("verify: %v", err)
	}
}
