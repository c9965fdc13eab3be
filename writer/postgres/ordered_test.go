package postgres_test

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/datapump/sinktest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/order"
	"github.com/spacegrid/spacegrid/internal/service/merge"
	"github.com/spacegrid/spacegrid/internal/sys/friend"
	"github.com/spacegrid/spacegrid/writer/postgres"
	"github.com/spacegrid/spacegrid/writer/postgres/pgtest"
)

// ofReader returns the settings of a reader's sink for the table t.
func ofReader(dsn string, partitions int) postgres.Config {
	return postgres.Config{
		DSN: postgres.DSN(dsn), Partitions: partitions, Ordered: true, Where: func(string) string { return "" },
		Mappings: []postgres.Mapping{{Space: "space-1", Table: "t", Existing: true}},
	}
}

// applyInOrder writes all changes of a source, each as a transaction. Those of the given keys are inserts-if-absent.
func applyInOrder(t *testing.T, w *postgres.Writer, src *sinktest.Source, inserts ...string) {
	t.Helper()
	standing, err := w.Fence(t.Context(), src.Fence())
	if err != nil {
		t.Fatal(err)
	}
	x := src.Section(standing.Seq, src.Last())
	for i := range x.Changes {
		c := &x.Changes[i]
		c.Extra = (&order.Mark{Stamp: order.Stamp{Term: merge.ReleasedTerm, Count: uint64(i)}}).AppendField(nil)
		if c.Op == space.Written && slices.Contains(inserts, string(c.Key)) {
			c.Extra = order.AppendInsert(c.Extra)
		}
	}
	if err := w.Apply(t.Context(), &datapump.Batch{Ordered: true, Sections: []datapump.Section{x}}); err != nil {
		t.Fatal(err)
	}
}

// An insert-if-absent that meets a row is a dead letter, also after later updates. Deleting the entry keeps the row, and a
// replay overwrites it, as a plain write does.
func TestInsertMeetsARow(t *testing.T) {
	t.Parallel()
	dsn := shared.Server(t).NewDatabase(t)
	d, w, src := look(t, dsn), open(t, ofReader(dsn, 1)), sinktest.NewSource(0, space.History{1})
	d.exec("CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1, 0), (2, 0), (3, 0)")
	holds := func(want string) {
		t.Helper()
		if got := strings.Join(d.lines("SELECT t::text FROM t ORDER BY id"), " "); got != want {
			t.Errorf("the table has %s, want %s", got, want)
		}
	}
	src.Define(1)
	for _, key := range []string{"1", "2", "3", "4"} {
		write(t, src, key, `{"n":1}`)
	}
	write(t, src, "1", `{"n":2}`)
	take(src, "2")
	applyInOrder(t, w, src, "1", "2", "4")
	holds("(1,0) (2,0) (3,1) (4,1)")
	letters, err := w.List(t.Context(), datapump.LetterID{}, 10)
	if err != nil || len(letters) != 2 || !strings.Contains(letters[0].Reason, "inserted as new") {
		t.Fatalf("the letters are %+v, %v", letters, err)
	}
	if err := w.Replay(t.Context(), letters[0].ID()); err != nil {
		t.Fatal(err)
	}
	holds("(1,2) (2,0) (3,1) (4,1)")
}

// A writer that freezes in a transaction does not keep its successor waiting for its timeout. An operator's session stays.
func TestFrozenWriterIsEnded(t *testing.T) {
	t.Parallel()
	server := shared.Server(t)
	dsn, proxy := server.NewDatabase(t), pgtest.NewProxy(t, server)
	operator := look(t, dsn)
	operator.exec("CREATE TABLE t (id int PRIMARY KEY)")
	writer := func(dsn string) *postgres.Writer {
		cfg := ofReader(dsn, 2)
		cfg.StatementTimeout = time.Hour
		return open(t, cfg)
	}
	old, next := writer(proxy.Through(dsn)), writer(dsn)
	fence := func(w *postgres.Writer, p space.PartitionID, epoch space.Epoch) error {
		ctx, cancel := context.WithTimeout(t.Context(), soon)
		defer cancel()
		_, err := w.Fence(ctx, datapump.Fence{Partition: p, History: space.History{1}, Epoch: epoch})
		return err
	}
	if err := errors.Join(fence(old, 0, 1), fence(next, 1, 1)); err != nil {
		t.Fatal(err)
	}
	operator.exec("BEGIN; SELECT FROM spacegrid.watermark WHERE partition = 1 FOR UPDATE")
	frozen, thawed := make(chan struct{}), make(chan struct{})
	proxy.SwallowAnswer(func(piece []byte) bool {
		if bytes.Contains(piece, []byte("commit")) {
			proxy.SwallowAnswer(nil)
			close(frozen)
			<-thawed
		}
		return false
	})
	var wg sync.WaitGroup
	wg.Go(func() { _ = fence(old, 0, 2) })
	wg.Go(func() { _ = fence(next, 1, 2) })
	<-frozen
	if err := fence(next, 0, 3); err != nil {
		t.Error(err)
	}
	close(thawed)
	operator.exec("COMMIT")
	wg.Wait()
}

// Partitions that are fenced and resynced together stand as if that had been done one by one. Those that need more are left.
func TestManyPartitionsAtOnce(t *testing.T) {
	t.Parallel()
	const partitions = 6
	spaces := []space.Definition{{ID: 1, Name: "space-1"}}
	var fences []datapump.Fence
	var targets []datapump.Target
	var snapshots []merge.EmptySnapshot
	for p := range space.PartitionID(partitions) {
		fences = append(fences, datapump.Fence{Partition: p, History: space.History{1}, Epoch: 2})
		targets, snapshots = append(targets, datapump.Target{Fence: fences[p], Seq: 7, Clock: 9}), append(snapshots, merge.EmptySnapshot{Spaces: spaces})
	}
	start := func() (*database, *postgres.Writer) {
		dsn := shared.Server(t).NewDatabase(t)
		d := look(t, dsn)
		d.exec("CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1)")
		return d, open(t, ofReader(dsn, partitions))
	}
	single, w := start()
	for _, to := range targets {
		_, fenced := w.Fence(t.Context(), to.Fence)
		r, err := w.BeginResync(t.Context(), to)
		if err != nil || fenced != nil || errors.Join(r.Write(t.Context(), &spaces[0], nil), r.Finish(t.Context(), nil)) != nil {
			t.Fatal("the resync fails:", fenced, err)
		}
	}
	together, w := start()
	bulk, ok := friend.As[bulkSink](w)
	if !ok {
		t.Fatal("the writer lacks the methods that the pump looks for")
	}
	standings, refused, fenced := bulk.FenceMany(t.Context(), fences)
	done, err := bulk.ResyncEmpty(t.Context(), targets, snapshots)
	if err := errors.Join(fenced, err); err != nil || len(standings) != partitions || len(refused) > 0 || len(done) != partitions {
		t.Fatalf("fenced %v, refused %v, resynced %v: %v", standings, refused, done, err)
	}
	for _, table := range []string{"t", "spacegrid.watermark", "spacegrid.space", "(SELECT partition FROM spacegrid.content)"} {
		query := "SELECT x::text FROM " + table + " x ORDER BY 1"
		if got, want := together.lines(query), single.lines(query); !slices.Equal(got, want) {
			t.Errorf("%s has %q, want %q", table, got, want)
		}
	}

	// An earlier leader, another grid, a history that continues later, a dead letter, and changes that may have been missed.
	fences[0].Epoch, fences[1].History = 1, space.History{2}
	fences[2].History, fences[2].Origin = space.History{2}, space.Position{History: space.History{1}, Seq: 8}
	together.exec("INSERT INTO spacegrid.dead_letter SELECT id, 3, 5, false, '', 1, '', '', now() FROM spacegrid.sink")
	standings, refused, err = bulk.FenceMany(t.Context(), fences)
	if _, foreign := errors.AsType[*datapump.ForeignError](refused[1]); err != nil || !foreign || !errors.Is(refused[0], datapump.ErrFenced) ||
		len(refused) != 3 || len(standings) != 2 || standings[4].Seq != 7 {
		t.Fatalf("fenced %v, refused %v: %v", standings, refused, err)
	}
	for p := range targets {
		targets[p].Fence, snapshots[p].After = fences[p], 7
	}
	snapshots[4].Trimmed = true
	if done, err := bulk.ResyncEmpty(t.Context(), targets, snapshots); err != nil || !slices.Equal(done, []space.PartitionID{1, 5}) {
		t.Errorf("resynced %v: %v", done, err)
	}
}

type bulkSink interface {
	FenceMany(ctx context.Context, fences []datapump.Fence) (map[space.PartitionID]datapump.Standing, map[space.PartitionID]error, error)
	ResyncEmpty(ctx context.Context, targets []datapump.Target, snapshots []merge.EmptySnapshot) ([]space.PartitionID, error)
}
