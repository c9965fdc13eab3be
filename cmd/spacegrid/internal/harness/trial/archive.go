package trial

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/harness"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
)

const (
	archiveSpace    = "trial-archive"
	archiveValue    = 100 // bytes
	archiveBatch    = 2048
	archiveLoaders  = 8
	archiveReaders  = 64
	archiveSkew     = 1.1 // exponent of the keys' Zipf distribution
	archiveTime     = 45 * time.Minute
	archiveLookTime = 250 * time.Millisecond
)

// archiveReport is the last line of a run. Its names are part of the interface.
type archiveReport struct {
	Entries     int            `json:"entries"`
	Limit       int64          `json:"memory_limit_bytes"`
	Memory      int64          `json:"memory_bytes_max"` // of the space, on the member that had most, at any moment
	Archived    int            `json:"archived"`         // at the end, on one member
	Resident    int64          `json:"resident_bytes_max"`
	WritesPerS  float64        `json:"writes_per_s"`
	Reads       []archiveReads `json:"reads"`
	Changed     int            `json:"changed"` // entries, most of them archived before
	Wrong       int64          `json:"wrong"`
	Missing     int64          `json:"missing"`
	Counted     int            `json:"counted"`
	KilledWrong int64          `json:"wrong_after_kill"`
	Within      bool           `json:"within_limit"`
	Seconds     float64        `json:"seconds"`
	OK          bool           `json:"ok"`
}

// archiveReads is one load of reads by key.
type archiveReads struct {
	Keys    string  `json:"keys"` // uniform or skewed
	PerS    float64 `json:"per_s"`
	HitRate float64 `json:"hit_rate"` // found in memory
	P50     float64 `json:"p50_us"`
	P99     float64 `json:"p99_us"`
	P999    float64 `json:"p99_9_us"`
}

type archiveFlags struct {
	entries int
	limit   cli.ByteSize
	reads   time.Duration
}

func archiveCommand(a *cli.App) *cobra.Command {
	f := archiveFlags{limit: 64 << 20}
	c := &cobra.Command{
		Use:   "archive",
		Short: "Fill a space far beyond its memory limit, and look whether every entry is still there",
		Long: `Start three member processes with their stores and fill a space with a memory limit
with many times as many entries as have room. Then read them, uniformly and skewed,
change some, kill a leader and read again. What the space takes in memory is looked
at all the while.`,
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if f.entries < 1000 || f.entries > math.MaxInt32 || f.limit <= 0 {
				return cli.Usagef("give at least 1000 entries and a limit")
			}
			ctx, cancel := context.WithTimeout(c.Context(), archiveTime)
			defer cancel()
			return tryArchive(ctx, a, f)
		},
	}
	c.Flags().IntVar(&f.entries, "entries", 5_000_000, "how many entries of 100 bytes")
	c.Flags().Var(&f.limit, "limit", "memory limit of the space")
	c.Flags().DurationVar(&f.reads, "reads", 20*time.Second, "how long each load of reads lasts")
	return c
}

// archiveTrial is one run.
type archiveTrial struct {
	*cli.App
	archiveFlags
	start   time.Time
	cluster *lab.Lab
	g       *grid.Grid
	space   space.ID
	report  archiveReport
	changed []atomic.Uint32 // how often each entry has been changed
}

func tryArchive(ctx context.Context, a *cli.App, f archiveFlags) (err error) {
	folder, err := os.MkdirTemp("", "spacegrid-archive-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(folder)) }()
	lc, err := lab.Open(ctx, lab.Config{Folder: folder, Members: members, Flags: []string{"--durability", "disk", "--log-level", "warn"}, DiskBytes: harness.NoDisks})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, lc.End()) }()
	t := &archiveTrial{App: a, archiveFlags: f, start: time.Now(), cluster: lc, changed: make([]atomic.Uint32, f.entries)}
	if err := t.begin(ctx); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, t.g.Close()) }()
	if err := t.run(ctx); err != nil {
		return err
	}
	if err := a.JSON(&t.report); err != nil {
		return err
	}
	if !t.report.OK {
		return cli.Exit(cli.ExitError)
	}
	return nil
}

func (t *archiveTrial) sayf(format string, args ...any) {
	t.Notef("%6.1fs  %s", time.Since(t.start).Seconds(), fmt.Sprintf(format, args...))
}

func (t *archiveTrial) begin(ctx context.Context) error {
	if err := t.cluster.StartAll(); err != nil {
		return err
	}
	if err := t.cluster.AwaitReady(ctx); err != nil {
		return err
	}
	var err error
	if t.g, err = grid.Dial(ctx, t.cluster.Addrs()...); err != nil {
		return err
	}
	def, err := t.g.CreateSpace(ctx, space.Definition{Name: archiveSpace, Shape: space.ShapeBytes, MemoryLimit: int64(t.limit)})
	t.space = def.ID
	return err
}

func (t *archiveTrial) run(ctx context.Context) error {
	watching, stop := context.WithCancel(ctx)
	var watcher sync.WaitGroup
	watcher.Go(func() { t.watch(watching) })
	defer watcher.Wait()
	defer stop()
	if err := t.fill(ctx); err != nil {
		return err
	}
	t.sayf("%d entries are written, %.0f a second", t.entries, t.report.WritesPerS)
	for _, skewed := range []bool{false, true} {
		if err := t.read(ctx, skewed); err != nil {
			return err
		}
	}
	if err := t.change(ctx); err != nil {
		return err
	}
	before := t.report.Wrong + t.report.Missing
	leader, err := t.cluster.AwaitBusiest(ctx)
	if err != nil {
		return err
	}
	t.cluster.Kill(leader)
	t.sayf("the member that leads most is killed")
	if err := t.look(ctx, 100_000); err != nil {
		return err
	}
	t.report.KilledWrong = t.report.Wrong + t.report.Missing - before
	stop()
	watcher.Wait()
	return t.conclude(ctx)
}

// key and value of an entry that was changed so many times.
func archiveKey(i int) []byte { return fmt.Appendf(nil, "entry-%010d", i) }

func archiveContent(i int, changes uint32) []byte {
	b := make([]byte, archiveValue)
	r := rand.NewPCG(uint64(i), uint64(changes))
	for at := 0; at+8 <= len(b); at += 8 {
		binary.LittleEndian.PutUint64(b[at:], r.Uint64())
	}
	return b
}

// each runs do for the numbers from 0 to n by several workers, a lot at a time.
func each(ctx context.Context, workers, n, lot int, do func(ctx context.Context, from, to int) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var next atomic.Int64
	var wg sync.WaitGroup
	for range workers {
		wg.Go(func() {
			for ctx.Err() == nil {
				to := int(next.Add(int64(lot)))
				if to-lot >= n {
					return
				}
				if err := do(ctx, to-lot, min(to, n)); err != nil {
					cancel(err)
				}
			}
		})
	}
	wg.Wait()
	return context.Cause(ctx)
}

func (t *archiveTrial) fill(ctx context.Context) error {
	began := time.Now()
	var told atomic.Int64 // tenths of the entries
	err := each(ctx, archiveLoaders, t.entries, archiveBatch, func(ctx context.Context, from, to int) error {
		if tenth := int64(10 * from / t.entries); told.Swap(max(tenth, told.Load())) < tenth {
			t.sayf("%d %% of the entries are written", 10*tenth)
		}
		ops := make([]space.Op, 0, to-from)
		for i := from; i < to; i++ {
			ops = append(ops, space.Op{Code: space.OpWrite, Space: t.space, Key: archiveKey(i), Value: archiveContent(i, 0)})
		}
		return t.insist(ctx, ops)
	})
	t.report.WritesPerS = float64(t.entries) / time.Since(began).Seconds()
	return err
}

// insist writes until all is done: to write the same again does no harm.
func (t *archiveTrial) insist(ctx context.Context, ops []space.Op) error {
	for len(ops) > 0 {
		b := t.g.NewBatch()
		for _, op := range ops {
			b.Do(op)
		}
		if err := t.g.Run(ctx, b); err != nil {
			return err
		}
		left := ops[:0]
		for i, op := range ops {
			_, err := b.Result(i)
			switch {
			case err == nil:
			case ctx.Err() != nil:
				return err
			case errors.Is(err, grid.ErrUnavailable), errors.Is(err, grid.ErrIndeterminate), errors.Is(err, space.ErrFull), errors.Is(err, grid.ErrHeldBack):
				left = append(left, op)
			default:
				return err
			}
		}
		ops = left
	}
	return nil
}

// read reads single entries for a time.
func (t *archiveTrial) read(ctx context.Context, skewed bool) error {
	hits, misses, err := t.counters(ctx)
	if err != nil {
		return err
	}
	loading, cancel := context.WithTimeout(ctx, t.reads)
	defer cancel()
	var mu sync.Mutex
	all := hdrhistogram.New(1, int64(time.Minute), 3)
	var wg sync.WaitGroup
	errs := make(chan error, archiveReaders)
	for n := range archiveReaders {
		wg.Go(func() {
			own := hdrhistogram.New(1, int64(time.Minute), 3)
			r := rand.New(rand.NewPCG(uint64(n), 7))
			draw := func() int { return r.IntN(t.entries) }
			if skewed {
				z := rand.NewZipf(r, archiveSkew, 1, uint64(t.entries-1))
				// The numbers that are drawn most are spread over the entries.
				draw = func() int { return int(z.Uint64() * 2_654_435_761 % uint64(t.entries)) }
			}
			for loading.Err() == nil {
				at := time.Now()
				if err := t.one(ctx, draw()); err != nil {
					errs <- err
					return
				}
				_ = own.RecordValue(int64(time.Since(at))) // a longer one counts as a minute
			}
			mu.Lock()
			defer mu.Unlock()
			all.Merge(own)
		})
	}
	wg.Wait()
	close(errs)
	if err := <-errs; err != nil {
		return err
	}
	h, m, err := t.counters(ctx)
	if err != nil {
		return err
	}
	r := archiveReads{
		Keys: "uniform", PerS: float64(all.TotalCount()) / t.reads.Seconds(), HitRate: float64(h-hits) / float64(max(h-hits+m-misses, 1)),
		P50: float64(all.ValueAtQuantile(50)) / 1e3, P99: float64(all.ValueAtQuantile(99)) / 1e3, P999: float64(all.ValueAtQuantile(99.9)) / 1e3,
	}
	if skewed {
		r.Keys = "skewed"
	}
	t.report.Reads = append(t.report.Reads, r)
	t.sayf("%s keys: %.0f reads a second, %.0f %% in memory; p50 %.0f µs, p99 %.0f µs", r.Keys, r.PerS, 100*r.HitRate, r.P50, r.P99)
	return nil
}

// one reads an entry and compares it with what it has to be.
func (t *archiveTrial) one(ctx context.Context, i int) error {
	b := t.g.NewBatch()
	b.Get(t.space, archiveKey(i))
	if err := t.g.Run(ctx, b); err != nil {
		return err
	}
	e, err := b.Entry(0)
	switch {
	case errors.Is(err, grid.ErrNotFound):
		atomic.AddInt64(&t.report.Missing, 1)
	case err != nil:
		return err
	case !bytes.Equal(e.Value, archiveContent(i, t.changed[i].Load())):
		atomic.AddInt64(&t.report.Wrong, 1)
	}
	return nil
}

// change writes over entries all over the space.
func (t *archiveTrial) change(ctx context.Context) error {
	t.report.Changed = min(t.entries/10, 200_000)
	step := t.entries / t.report.Changed
	err := each(ctx, archiveLoaders, t.report.Changed, archiveBatch, func(ctx context.Context, from, to int) error {
		ops := make([]space.Op, 0, to-from)
		for n := from; n < to; n++ {
			i := n * step
			t.changed[i].Store(1)
			ops = append(ops, space.Op{Code: space.OpWrite, Mode: space.ModeUpdate, Space: t.space, Key: archiveKey(i), Value: archiveContent(i, 1)})
		}
		return t.insist(ctx, ops)
	})
	t.sayf("%d entries are changed", t.report.Changed)
	return errors.Join(err, t.look(ctx, t.report.Changed))
}

// look reads entries all over the space, each once.
func (t *archiveTrial) look(ctx context.Context, count int) error {
	count = min(count, t.entries)
	step := t.entries / count
	return each(ctx, archiveReaders, count, 64, func(ctx context.Context, from, to int) error {
		for n := from; n < to; n++ {
			if err := t.one(ctx, n*step); err != nil {
				return err
			}
		}
		return nil
	})
}

// archiveUse is what Inspect("spaces") tells of the space.
type archiveUse struct {
	Name     string `json:"name"`
	Entries  int    `json:"entries"`
	Archived int    `json:"archived"`
	Memory   int64  `json:"memory_bytes"`
	Hits     uint64 `json:"hits"`
	Misses   uint64 `json:"misses"`
}

func (t *archiveTrial) use(ctx context.Context, m *lab.Member) (archiveUse, error) {
	var all []archiveUse
	if err := m.Ask(ctx, "spaces", &all); err != nil {
		return archiveUse{}, err
	}
	for _, u := range all {
		if u.Name == archiveSpace {
			return u, nil
		}
	}
	return archiveUse{}, nil
}

// counters returns how many reads the members found in memory, and how many not.
func (t *archiveTrial) counters(ctx context.Context) (hits, misses uint64, err error) {
	for _, m := range t.cluster.All() {
		u, err := t.use(ctx, m)
		if err != nil {
			return 0, 0, err
		}
		hits, misses = hits+u.Hits, misses+u.Misses
	}
	return hits, misses, nil
}

// watch notes the most that the space has taken on any member. One that does not answer
// is asked again.
func (t *archiveTrial) watch(ctx context.Context) {
	ticker := time.NewTicker(archiveLookTime)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		for _, m := range t.cluster.All() {
			if u, err := t.use(ctx, m); err == nil {
				t.report.Memory = max(t.report.Memory, u.Memory)
			}
			t.report.Resident = max(t.report.Resident, residentBytes(m.PID()))
		}
	}
}

// residentBytes returns the memory that a process has, 0 where the system does not tell.
func residentBytes(pid int) int64 {
	var size, resident int64
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/statm", pid))
	if err == nil {
		_, err = fmt.Sscan(string(b), &size, &resident)
	}
	if err != nil {
		return 0
	}
	return resident * int64(os.Getpagesize())
}

func (t *archiveTrial) conclude(ctx context.Context) error {
	r := &t.report
	for _, m := range t.cluster.All() {
		if !m.Running() {
			continue
		}
		u, err := t.use(ctx, m)
		if err != nil {
			return err
		}
		r.Archived, r.Counted = u.Archived, max(r.Counted, u.Entries)
	}
	r.Entries, r.Limit = t.entries, int64(t.limit)
	r.Within = r.Memory <= r.Limit
	r.Seconds = time.Since(t.start).Seconds()
	r.OK = r.Within && r.Wrong == 0 && r.Missing == 0 && r.Counted == t.entries && r.Archived > 0
	t.sayf("the space took %s at most, of %s; the members %s each", humanize.IBytes(uint64(r.Memory)), humanize.IBytes(uint64(r.Limit)), humanize.IBytes(uint64(r.Resident)))
	return nil
}
