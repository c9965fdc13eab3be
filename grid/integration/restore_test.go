package integration_test

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/disk/store"
)

// versionLedger remembers the newest version and token that any life of a grid has issued for one key.
type versionLedger struct {
	version grid.Version
	token   space.Token
}

// advance writes and claims the key, and fails the test unless version and token exceed all before.
func (l *versionLedger) advance(t *testing.T, g *grid.Grid, when string) {
	t.Helper()
	seats := openSeats(t, g, "a")
	version := writeSeat(t, seats, "k")
	if version <= l.version || version >= 1<<53 {
		t.Errorf("%s: version %d after %d; it must be higher, and exact in JSON", when, version, l.version)
	}
	if l.version != 0 {
		if _, err := seats.Write(t.Context(), seat{ID: "k"}, grid.IfVersion(l.version)); !errors.Is(err, grid.ErrConflict) {
			t.Errorf("%s: a write under a lost version: %v", when, err)
		}
	}
	claim, err := g.Claim(t.Context(), "a", []byte("k"), grid.ClaimOptions{})
	if err != nil {
		t.Fatal(err)
	}
	if claim.Token.Compare(l.token) <= 0 {
		t.Errorf("%s: token %v after %v", when, claim.Token, l.token)
	}
	if err := claim.Ack(t.Context()); err != nil {
		t.Fatal(err)
	}
	l.version, l.token = version, claim.Token
}

// Versions and fencing tokens only grow: over a restore, a second restore of the same copy, and a
// restore of a copy that is older than the last one.
func TestRestoreReusesNoVersion(t *testing.T) {
	site := newGridSite(t)
	g := site.start(grid.Config{Partitions: 2, Dir: t.TempDir()})
	kept := writeSeat(t, openSeats(t, g, "a"), "kept")
	first := site.backUp()
	var ledger versionLedger
	ledger.advance(t, g, "at first")
	ledger.advance(t, site.restore(first, grid.Config{}), "after a restore")
	second := site.backUp()
	ledger.advance(t, site.g, "after the second copy")
	ledger.advance(t, site.restore(second, grid.Config{}), "after a restore of the second copy")
	// Two cold starts within a second leave the epoch ahead of the clock: see docs/internals/recovery.md.
	time.Sleep(min(time.Until(time.UnixMicro(int64(ledger.token.Epoch))), time.Duration(space.EpochGap)*time.Microsecond))
	ledger.advance(t, site.restore(first, grid.Config{}), "after the first copy was restored again")
	if _, version, err := openSeats(t, site.g, "a").ReadVersion(t.Context(), "kept"); version != kept || err != nil {
		t.Errorf("an unchanged entry has version %d, want %d: %v", version, kept, err)
	}
}

// The store and a sink that cannot be resynced go on across the seqs that a restore skips.
func TestSinksContinueAfterARestore(t *testing.T) {
	var written atomic.Int64
	config := grid.Config{Partitions: 2, Dir: t.TempDir(), Sinks: map[string]grid.SinkKind{
		"func": grid.SinkFunc(func(_ context.Context, b *datapump.Batch) error {
			written.Add(int64(b.Changes()))
			return nil
		}),
	}}
	site, ctx := newGridSite(t), t.Context()
	g := site.start(config, "a")
	must(t, g.AddSink(ctx, grid.SinkDefinition{Name: "broker", Kind: "func", Required: true}))
	writeSeat(t, openSeats(t, g, "a"), "before")
	g = site.restore(site.backUp(), config)
	must(t, g.FlushSink(ctx, "broker"))
	written.Store(0)
	writeSeat(t, openSeats(t, g, "a"), "after")
	must(t, g.FlushSink(ctx, "broker"))
	if n := written.Load(); n != 1 {
		t.Errorf("the sink got %d changes, want 1", n)
	}
	site.backUp() // flushes the store
	pump, err := g.Node().Inspect(ctx, "pump")
	if err != nil || !strings.Contains(string(pump), `"resyncs":0`) || !strings.Contains(string(pump), `"durable":1,`) {
		t.Errorf("the store should have got one change and no resync: %s, %v", pump, err)
	}
}

// Entries that an older release has misplaced are restored, counted, found by scans and removable.
func TestMisplacedEntriesStayInReach(t *testing.T) {
	site, ctx := newGridSite(t), t.Context()
	def, err := site.start(grid.Config{Partitions: 4, Dir: t.TempDir()}).Describe(ctx, grid.DefaultSpace)
	must(t, err)
	backup := site.backUp()
	s, err := store.Open(store.Config{Dir: backup, OnFatal: func(err error) { t.Error(err) }})
	must(t, err)
	must(t, s.Update(func(tx *store.Tx) error {
		mark, err := tx.Mark(0)
		for i, key := range []string{"a", "c", "d"} { // none belongs to partition 0
			err = errors.Join(err, tx.Put(0, mark.Generation, def.ID, []byte(key), &store.Row{Version: mark.Seq, Order: uint64(i + 1), Value: []byte("v")}))
		}
		return err
	}))
	must(t, s.Close())
	g := site.restore(backup, grid.Config{})

	verified, err := g.Node().Inspect(ctx, "verify")
	if err != nil || strings.Count(string(verified), "misplaced") != 1 || !strings.Contains(string(verified), `"misplaced":3`) {
		t.Errorf("verify: %s, %v", verified, err)
	}
	scanned := 0
	for _, err := range g.Query(ctx, grid.DefaultSpace, nil, grid.QueryOptions{}) {
		must(t, err)
		scanned++
	}
	if scanned != 3 {
		t.Errorf("a scan finds %d entries", scanned)
	}
	for _, step := range []struct {
		op   space.Op
		want error
		left int
	}{
		{space.Op{Code: space.OpWrite, Key: []byte("a")}, grid.ErrInvalid, 3},
		{space.Op{Code: space.OpRead, Key: []byte("a")}, nil, 3},
		{space.Op{Code: space.OpTake, Key: []byte("a")}, nil, 2},
		{space.Op{Code: space.OpClear, Limit: 10}, nil, 0},
	} {
		b := g.NewBatch()
		step.op.Space = def.ID
		at := b.DoIn(0, step.op)
		must(t, g.Run(ctx, b))
		if _, err := b.Result(at); !errors.Is(err, step.want) {
			t.Errorf("operation %d: %v, want %v", step.op.Code, err, step.want)
		}
		wantEntries(t, g, grid.DefaultSpace, step.left)
	}
}

// A partition that loses all its replicas begins empty, and above its old versions.
func TestLostPartitionReusesNoVersion(t *testing.T) {
	oneCopy := gridtest.WithConfig(func(c *grid.Config) { c.Copies, c.Groups = 1, 3 })
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		client := c.Dial()
		var ledger versionLedger
		ledger.advance(t, client, "at first")
		owner := c.Leader("k")
		c.Kill(owner)
		c.Start(owner)
		c.Ready()
		ledger.advance(t, client, "after the loss")
	}, oneCopy)
}
