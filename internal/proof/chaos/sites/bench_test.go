//go:build proof

package sites

import (
	"context"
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
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab/labtest"
)

const (
	writers    = 64
	hotEntries = 10_000
	loadBatch  = 2000
	// sampleEvery is the pause between two samples of the lag, and between two writes that look for a pause.
	sampleEvery = 50 * time.Millisecond
)

var (
	entries   = flag.Int("sites.entries", 5_000_000, "the entries with which BenchmarkGoals switches and promotes")
	writeTime = flag.Duration("sites.time", 20*time.Second, "the length of each of its runs of writes")
)

// BenchmarkGoals reports ratios beside their goals, and asserts no time. Both sites have three members, so that a promotion can be
// compared with a cold start. They share the machine with the storage.
//
//	lag-p99/interval       the applied lag at half of the peak load; below 3
//	with/without           the peak of writes with a standby; above 0.9
//	promotion/cold-start   below 1.3
//	switch/goal            the pause of writes, over 1.3 cold starts and 3 seconds; below 1
func BenchmarkGoals(b *testing.B) {
	s := openStage(b, newS3(b), 3)
	s.startPrimary()
	def, err := s.client.Describe(b.Context(), grid.DefaultSpace)
	must(b, err)
	w := writer{s, def.ID}
	for from := 0; from < *entries; from += loadBatch {
		must(b, w.write(b.Context(), from, min(loadBatch, *entries-from)))
	}
	without, cold := w.rate(0), w.coldStart()
	s.addStandby()
	with := w.rate(0)
	s.awaitStored()
	s.awaitCalm()
	b.ReportMetric(with/without, "with/without")
	b.ReportMetric(w.lagAt(with/2)/interval.Seconds(), "lag-p99/interval")

	s.awaitCalm()
	pause := w.longestPause(func() { s.mustRun(s.primary, "site", "switch", s.standby.name) })
	s.awaitFollowing(s.standby)
	s.primary.KillAll()
	promotion := w.longestPause(func() { s.mustRun(nil, "site", "promote", s.standby.name, "--yes", "--wait", "0") })
	b.ReportMetric(cold.Seconds(), "s-cold-start")
	b.ReportMetric(promotion.Seconds()/cold.Seconds(), "promotion/cold-start")
	b.ReportMetric(pause.Seconds()/(1.3*cold.Seconds()+3), "switch/goal")
}

// writer writes entries of 100 bytes, half of which is random.
type writer struct {
	*stage
	space space.ID
}

func (w writer) write(ctx context.Context, from, count int) error {
	b := w.client.NewBatch()
	for i := range count {
		b.Set(w.space, []byte("key:"+strconv.Itoa(from+i)), fmt.Appendf(nil, "%016x%016x%016x%052d", rand.Uint64(), rand.Uint64(), rand.Uint64(), 0))
	}
	err := w.client.Run(ctx, b)
	for i := 0; i < count && err == nil; i++ {
		_, err = b.Result(i)
	}
	return err
}

// rate writes for a while, at a rate or with 0 as fast as it can, and returns the writes per second.
func (w writer) rate(limit float64) float64 {
	var done atomic.Int64
	var callers errgroup.Group
	began := time.Now()
	for range writers {
		callers.Go(func() (err error) {
			for err == nil && time.Since(began) < *writeTime {
				if n := done.Add(1); limit > 0 {
					time.Sleep(time.Until(began.Add(time.Duration(float64(n) / limit * float64(time.Second)))))
				}
				err = w.write(w.Context(), rand.IntN(hotEntries), 1)
			}
			return err
		})
	}
	must(w, callers.Wait())
	return float64(done.Load()) / time.Since(began).Seconds()
}

// lagAt returns the 99th percentile of a follower's applied lag in seconds, at a rate of writes.
func (w writer) lagAt(rate float64) float64 {
	var lags []float64
	sampling := labtest.NewLoad(w)
	began := time.Now()
	sampling.Repeat(sampleEvery, func(int) error {
		_, metrics, err := w.get(w.Context(), w.standby, 0, "/metrics")
		if lag := highest(metrics, appliedLag); lag != nil {
			lags = append(lags, min(*lag, time.Since(began).Seconds())) // the age of an idle primary's last mark is no lag
		}
		return err
	})
	w.rate(rate)
	sampling.Stop()
	return slices.Sorted(slices.Values(lags))[len(lags)*99/100]
}

// coldStart returns the time from the start of the primary's members, without their raft logs, to the first write.
func (w writer) coldStart() time.Duration {
	must(w, w.primary.StopAll())
	for _, m := range w.primary.All() {
		must(w, m.RemoveLogs())
	}
	began := time.Now()
	must(w, w.primary.StartAll())
	w.awaitPrimary()
	await(w, "write", func(ctx context.Context) error { return w.write(ctx, 0, 1) })
	return time.Since(began)
}

// longestPause returns the longest time without an acknowledgement, from the start of a handover until the new primary serves.
func (w writer) longestPause(handOver func()) (longest time.Duration) {
	last := time.Now()
	probe := func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, stepTime)
		defer cancel()
		err := w.write(ctx, 0, 1)
		if err == nil {
			longest, last = max(longest, time.Since(last)), time.Now()
		}
		return err
	}
	probing := labtest.NewLoad(w)
	probing.Repeat(sampleEvery, func(int) error {
		_ = probe(w.Context()) // it fails during the pause
		return nil
	})
	handOver()
	w.changeRoles()
	probing.Stop()
	await(w, "write", probe)
	return longest
}
