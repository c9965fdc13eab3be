//go:build proof

package backups

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/manage"
)

const (
	writers    = 64
	hotEntries = 100_000
	loadBatch  = 2000
)

var (
	entries   = flag.Int("backups.entries", 5_000_000, "the entries to restore")
	pairs     = flag.Int("backups.pairs", 5, "the pairs of runs with and without a backup")
	writeTime = flag.Duration("backups.time", 10*time.Second, "the length of one run of writes")
)

// write writes count entries of 100 bytes in one batch. Half of each value is random.
func write(ctx context.Context, g *grid.Grid, id space.ID, count int, key func() int) error {
	b := g.NewBatch()
	for range count {
		value := fmt.Appendf(nil, "%016x%016x%016x%052d", rand.Uint64(), rand.Uint64(), rand.Uint64(), 0)
		b.Do(space.Op{Code: space.OpWrite, Space: id, Kind: space.KindBytes, Key: []byte("key:" + strconv.Itoa(key())), Value: value})
	}
	err := g.Run(ctx, b)
	for i := 0; i < count && err == nil; i++ {
		_, err = b.Result(i)
	}
	return err
}

func defaultSpace(b *testing.B, g *grid.Grid) space.ID {
	def, err := g.Describe(b.Context(), grid.DefaultSpace)
	must(b, err)
	return def.ID
}

// throughput returns the writes per second of concurrent callers.
func throughput(b *testing.B, g *grid.Grid) float64 {
	var done atomic.Int64
	var callers errgroup.Group
	id, began := defaultSpace(b, g), time.Now()
	for range writers {
		callers.Go(func() (err error) {
			for ; err == nil && time.Since(began) < *writeTime; done.Add(1) {
				err = write(b.Context(), g, id, 1, func() int { return rand.IntN(hotEntries) })
			}
			return err
		})
	}
	must(b, callers.Wait())
	return float64(done.Load()) / time.Since(began).Seconds()
}

// BenchmarkWrites compares writes to three members with and without an encrypted backup, in alternating
// order, and reports the medians. The S3 storage shares the machine.
func BenchmarkWrites(b *testing.B) {
	s3, s := startS3(b), newStage(b, 3)
	g := s.dial(b)
	throughput(b, g) // creates the entries
	var with, without, ratios []float64
	for i := range *pairs {
		for _, backedUp := range []bool{i%2 == 0, i%2 != 0} {
			if !backedUp {
				without = append(without, throughput(b, g))
				continue
			}
			s.addBackup(b, s3.url(strconv.Itoa(i)))
			with = append(with, throughput(b, g))
			status, err := manage.Backups{Grid: g}.Now(b.Context(), "b")
			if must(b, err); len(status.Spans) != 1 {
				b.Fatalf("the backup has not kept up: %+v", status.Spans)
			}
			must(b, manage.Backups{Grid: g}.Remove(b.Context(), "b"))
		}
		ratios = append(ratios, with[i]/without[i])
	}
	for unit, values := range map[string][]float64{"writes/s-with": with, "writes/s-without": without, "with/without": ratios} {
		b.ReportMetric(slices.Sorted(slices.Values(values))[len(values)/2], unit)
	}
}

// BenchmarkRestore compares a restore from S3 storage with a cold start of the same entries, each from the
// start of the processes until the members are ready.
func BenchmarkRestore(b *testing.B) {
	s3 := startS3(b)
	for _, members := range []int{1, 3} {
		b.Run(strconv.Itoa(members), func(b *testing.B) {
			s, url := newStage(b, members), s3.url(strconv.Itoa(members))
			g := s.dial(b)
			id, next := defaultSpace(b, g), 0
			for next < *entries {
				must(b, write(b.Context(), g, id, min(loadBatch, *entries-next), func() int { next++; return next }))
			}
			s.addBackup(b, url)
			must(b, errors.Join(manage.Backups{Grid: g}.Remove(b.Context(), "b"), g.Close(), s.StopAll()))
			for _, m := range s.All() {
				must(b, m.RemoveLogs())
			}
			began := time.Now()
			s.start(b)
			cold := time.Since(began)
			s.KillAll()
			for _, m := range s.All() {
				must(b, m.Wipe())
			}
			began = time.Now()
			for _, m := range s.All() {
				must(b, m.Start("--restore-from", url))
			}
			s.start(b)
			restore := time.Since(began)
			b.ReportMetric(cold.Seconds(), "s-cold-start")
			b.ReportMetric(restore.Seconds(), "s-restore")
			b.ReportMetric(restore.Seconds()/cold.Seconds(), "restore/cold-start")
		})
	}
}
