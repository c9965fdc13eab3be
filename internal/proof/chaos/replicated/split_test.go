//go:build proof

package replicated

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/manage"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/fault"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab/labtest"
	"github.com/spacegrid/spacegrid/internal/status/scale"
)

const (
	counters = 8
	// lists is high enough, and appends are rare enough, for the journal to keep every collision.
	lists        = 64
	appendEvery  = 5 // additions
	savedEntries = 10

	sinkConfig = `
dsn: env:` + dsnEnv + `
mappings:
  - space: ledger
    table: ledger
    columns:
      - {name: id, type: text, from: $key}
      - {name: n, type: bigint}
      - {name: ids, type: jsonb}
`
)

// ledger records the acknowledged writes to the space of that name.
type ledger struct {
	mu   sync.Mutex
	adds map[string]int
	ids  map[string]string // the key of each
}

// step adds to a counter, and sometimes appends a unique id to a list by overwriting it.
func (l *ledger) step(ctx context.Context, entries *grid.Eventual[entry], worker, n int) error {
	counter, list, id := fmt.Sprint("counter", rand.IntN(counters)), fmt.Sprint("list", rand.IntN(lists)), fmt.Sprint(worker, "-", n)
	err := entries.Change(ctx, counter, grid.Add("n", 1))
	if err == nil {
		_, err = entries.Read(ctx, list)
	}
	if err == nil && n%appendEvery == 0 {
		err = entries.Update(ctx, list, func(e *entry) error { e.IDs = append(e.IDs, id); return nil })
	}
	if err != nil {
		return fmt.Errorf("worker %d: %w", worker, err)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.adds[counter]++; n%appendEvery == 0 {
		l.ids[id] = list
	}
	return nil
}

// No operation fails while three members and six workers are split 2 : 1 in the middle of a move, and the
// minority's member is killed. Workers on the minority side see each other's writes. Afterwards all
// views, a linearizable scan, the stores and PostgreSQL are equal, also after a cold start.
func (s *stage) split(t *testing.T) *ledger {
	s.needNetwork(t)
	s.create(t, "ledger", space.Eventual)
	s.create(t, "saved", space.Eventual)
	must(t, s.admin.AddSink(within(t), grid.SinkDefinition{Name: "ledger", Kind: "postgres", Required: true, Spaces: []string{"ledger"}, Config: sinkConfig}))

	// The first member is the root of the tree of links, so the majority needs new links too.
	alone, orphan := s.lab.Member(0), s.dial(t, s.lab.Member(0))
	saved := value(grid.OpenEventual[entry](within(t), orphan.Grid, "saved"))(t)
	minority, majority := []string{alone.IP()}, []string{s.lab.Member(1).IP(), s.lab.Member(2).IP()}
	var workers []*grid.Eventual[entry]
	for i := range 6 {
		c := s.dial(t)
		workers = append(workers, value(grid.OpenEventual[entry](within(t), c.Grid, "ledger"))(t))
		if i < 2 {
			minority = append(minority, c.ip)
		} else {
			majority = append(majority, c.ip)
		}
	}
	for i := range lists {
		must(t, workers[0].Write(t.Context(), entry{ID: fmt.Sprint("list", i)}))
	}
	for i := range counters {
		must(t, workers[0].Write(t.Context(), entry{ID: fmt.Sprint("counter", i)}))
	}
	s.converge(t, workers)
	l, work := &ledger{adds: map[string]int{}, ids: map[string]string{}}, labtest.NewLoad(t)
	for i, w := range workers {
		work.Repeat(20*time.Millisecond, func(n int) error { return l.step(context.Background(), w, i, n) })
	}
	time.Sleep(size(0, 3*time.Second))

	finishMove := s.beginSlowMove(t)
	heal := cut(t, minority, majority)
	began, length := time.Now(), size(time.Second, 30*time.Second)
	figure(t, "minority_relink_ms", delivery(t, workers[0], workers[1]).Milliseconds())
	var delays []time.Duration
	for len(delays) < 5 || time.Since(began) < length*2/3 {
		delays = append(delays, delivery(t, workers[len(delays)%2], workers[1-len(delays)%2]))
		time.Sleep(20 * time.Millisecond)
	}
	slices.Sort(delays)
	figure(t, "minority_visible_p50_us", delays[len(delays)/2].Microseconds())
	figure(t, "minority_visible_max_us", delays[len(delays)-1].Microseconds())
	restartWithSavedWrites(t, alone, orphan, saved)
	time.Sleep(length - time.Since(began))
	figure(t, "split_ms", time.Since(began).Milliseconds())
	heal()
	healed := time.Now()
	for _, w := range workers {
		must(t, w.Sync(within(t))) // writes go on while the sides merge
	}
	figure(t, "committed_after_heal_ms", time.Since(healed).Milliseconds())
	finishMove()
	work.Stop()
	s.converge(t, workers)
	await(t, "pending writes survive the restart of their member", func(context.Context) error {
		if got := s.scan(t, "saved"); len(got) != savedEntries {
			return fmt.Errorf("there are %d of %d", len(got), savedEntries)
		}
		return nil
	})
	s.awaitCommitted(t)

	want := s.compareCopies(t, workers)
	s.coldStart(t)
	must(t, differ(s.scan(t, "ledger"), want))
	delivery(t, workers[0], workers[5]) // the views are not merely unchanged: they follow the new history
	s.compareCopies(t, workers)
	return l
}

// beginSlowMove begins a move that takes seconds, so that a cut can interrupt it. A move cannot begin
// while a member is away.
func (s *stage) beginSlowMove(t *testing.T) (finish func()) {
	const p = partitions - 1
	ballast := value(grid.OpenSpace[entry](within(t), s.admin, "ballast"))(t)
	for i := range 8 {
		value(ballast.Write(within(t), entry{ID: fmt.Sprintf("%s%d", space.TagOf(p, partitions), i), IDs: []string{strings.Repeat("x", 256<<10)}}))(t)
	}
	must(t, manage.Set(within(t), s.admin, scale.Settings{CopyRate: 1 << 20}))
	from := s.admin.Router().State().Table[p]
	moved := s.beginMove(t, p)
	if s.admin.Router().State().Table[p] != from {
		t.Error("the move has ended before the cut, so the run does not test it")
	}
	return func() {
		must(t, manage.Set(within(t), s.admin, scale.Settings{CopyRate: 1 << 30}))
		moved()
	}
}

// delivery returns how long a write of one worker takes until another one reads it.
func delivery(t *testing.T, from, to *grid.Eventual[entry]) time.Duration {
	began := time.Now()
	n := int(began.UnixMicro())
	must(t, from.Change(t.Context(), "probe", grid.Highest("n", n), grid.OrCreate()))
	for ; time.Since(began) < patience; time.Sleep(200 * time.Microsecond) {
		if e, err := to.Read(t.Context(), "probe"); err == nil && e.N >= n {
			return time.Since(began)
		}
	}
	t.Fatal("a worker does not see another one's write")
	return 0
}

// restartWithSavedWrites kills and restarts a member that is cut off, when its file is the only copy of
// some pending writes. Their writer reaches only that member, and is cut off for good first.
func restartWithSavedWrites(t *testing.T, m *lab.Member, writer client, saved *grid.Eventual[entry]) {
	key := func(i int) string { return "only-in-the-file-" + strconv.Itoa(i) }
	for i := range savedEntries {
		must(t, saved.Write(t.Context(), entry{ID: key(i)}))
	}
	await(t, "the member saves its pending writes", func(context.Context) error {
		for _, path := range value(filepath.Glob(filepath.Join(m.LogDir(), "pending", "*")))(t) {
			if content, err := os.ReadFile(path); err == nil && bytes.Contains(content, []byte(key(savedEntries-1))) {
				return nil
			}
		}
		return errors.New("no file has the last write")
	})
	value(fault.Links{}.Cut(t.Context(), writer.ip, []string{m.IP()}))(t)
	var closing sync.WaitGroup
	closing.Go(func() {
		if writer.Close() == nil {
			t.Error("Close does not report the writes that are not committed")
		}
	})
	t.Cleanup(closing.Wait)
	logged := len(value(os.ReadFile(m.Process().Log()))(t))
	m.Kill()
	must(t, m.Start())
	await(t, "the member has started", func(context.Context) error {
		if !bytes.Contains(value(os.ReadFile(m.Process().Log()))(t)[logged:], []byte(m.Addr())) {
			return errors.New("it has not printed its address")
		}
		return nil
	})
}

// converge waits until the workers' writes are committed and their views equal a linearizable scan,
// which it returns.
func (s *stage) converge(t *testing.T, workers []*grid.Eventual[entry]) map[string]entry {
	for _, w := range workers {
		must(t, w.Sync(within(t)))
	}
	want := s.scan(t, "ledger")
	for i, w := range workers {
		await(t, fmt.Sprintf("view %d equals the scan", i), func(ctx context.Context) error {
			got, err := collect(w.Query(ctx, nil))
			return errors.Join(err, differ(got, want))
		})
	}
	return want
}

// compareCopies checks that the views of workers and members, and PostgreSQL, equal a linearizable
// scan, which it returns. A member's view is read through a new client of that member alone.
func (s *stage) compareCopies(t *testing.T, workers []*grid.Eventual[entry]) map[string]entry {
	views := slices.Clone(workers)
	var closers []func()
	defer func() {
		for _, end := range closers {
			end()
		}
	}()
	for _, m := range s.lab.All() {
		c := s.dial(t, m)
		closers = append(closers, func() { _ = c.Close() })
		views = append(views, value(grid.OpenEventual[entry](within(t), c.Grid, "ledger"))(t))
	}
	want := s.converge(t, views)
	await(t, "flush the sink", func(ctx context.Context) error { return s.admin.FlushSink(ctx, "ledger") })
	conn := value(s.postgres.Connect(within(t), "postgres"))(t)
	defer conn.Close(t.Context())
	rows, got := value(conn.Query(t.Context(), `SELECT id, coalesce(n, 0), coalesce(ids, 'null') FROM ledger`))(t), map[string]entry{}
	defer rows.Close()
	for rows.Next() {
		var e entry
		must(t, rows.Scan(&e.ID, &e.N, &e.IDs))
		got[e.ID] = e
	}
	if err := errors.Join(rows.Err(), differ(got, want)); err != nil {
		t.Errorf("PostgreSQL: %v", err)
	}
	return want
}

// coldStart stops the members, compares their stores with the grid, and starts them from those alone.
func (s *stage) coldStart(t *testing.T) {
	must(t, s.lab.AwaitSettled(t.Context()))
	content := value(lab.GridContent(within(t), s.admin, "ledger", "ledger-collisions", "saved"))(t)
	must(t, s.lab.StopAll())
	var stores []string
	for _, m := range s.lab.All() {
		stores = append(stores, m.StoreDir())
		must(t, m.RemoveLogs())
	}
	for _, difference := range value(lab.StoresDiffer(t.Context(), stores, partitions, content))(t) {
		t.Error(difference)
	}
	s.start(t)
	await(t, "the members are back", s.lab.Whole)
}

// After the split and the cold start, counters equal the acknowledged additions, and every appended id
// is in its list or in the journal.
func (s *stage) nothingSilent(t *testing.T, l *ledger) {
	if l == nil {
		t.Skip("this checks the writes of the run split, which has not finished")
	}
	final, adds := s.scan(t, "ledger"), 0
	for key, n := range l.adds {
		if adds += n; final[key].N != n {
			t.Errorf("%s is %d after %d additions", key, final[key].N, n)
		}
	}
	journal := value(grid.OpenSpace[grid.Collision[entry]](within(t), s.admin, "ledger-collisions"))(t)
	lost, collisions := map[string][]string{}, 0
	for c, err := range journal.Query(within(t), nil) {
		must(t, err)
		if collisions++; c.Lost != nil {
			lost[c.Key] = append(lost[c.Key], c.Lost.IDs...)
		}
	}
	journalled := 0
	for id, key := range l.ids {
		switch {
		case slices.Contains(final[key].IDs, id):
		case slices.Contains(lost[key], id):
			journalled++
		default:
			t.Errorf("id %s is neither in %s nor in the journal", id, key)
		}
	}
	if journalled == 0 {
		t.Error("no id was lost in a collision, so the run proves nothing")
	}
	figure(t, "additions", adds)
	figure(t, "ids", len(l.ids))
	figure(t, "ids_only_in_journal", journalled)
	figure(t, "collisions", collisions)
}
