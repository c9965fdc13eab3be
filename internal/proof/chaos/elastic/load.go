package elastic

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/workload"
)

const (
	ballastSpace = "chaos-ballast"
	ballastValue = 4 << 10
	ballastBatch = 256
	// maxOpen bounds the scheduled requests that are under way. Later ones wait, and that counts.
	maxOpen = 4096
	// loadGCPercent keeps this process's own collections, which grow with the histories, rare.
	loadGCPercent = 400
)

// content returns the value of an entry, which follows from its key and does not compress.
func content(key string, size int) []byte {
	var seed [32]byte
	copy(seed[:], key)
	value := make([]byte, size)
	_, _ = rand.NewChaCha8(seed).Read(value) // it never fails
	return value
}

func (r *run) ballast() []string {
	keys := make([]string, r.Bytes/ballastValue)
	for i := range keys {
		keys[i] = "b" + strconv.Itoa(i)
	}
	return keys
}

// write writes entries in one batch.
func (r *run) write(ctx context.Context, size int, keys ...string) error {
	ctx, cancel := context.WithTimeout(ctx, requestTime)
	defer cancel()
	b := r.g.NewBatch()
	for _, key := range keys {
		b.Do(space.Op{Code: space.OpWrite, Space: r.schedule.space, Key: []byte(key), Value: content(key, size)})
	}
	err := r.g.Run(ctx, b)
	for i := 0; i < len(keys) && err == nil; i++ {
		_, err = b.Result(i)
	}
	return err
}

// missing counts the entries that are not as write has left them.
func (r *run) missing(ctx context.Context, size int, keys ...string) (n int, err error) {
	ctx, cancel := context.WithTimeout(ctx, requestTime)
	defer cancel()
	lookups := make([]*cluster.Lookup, len(keys))
	for i, key := range keys {
		lookups[i] = &cluster.Lookup{Get: cluster.Get{Partition: space.PartitionOf([]byte(key), r.g.Partitions()), Space: r.schedule.space, Key: []byte(key)}}
	}
	r.g.Router().Read(ctx, cluster.Linearizable, lookups)
	for _, l := range lookups {
		if l.Err != nil {
			return 0, l.Err
		}
		if !bytes.Equal(l.Found.Entry.Value, content(string(l.Key), size)) {
			n++
		}
	}
	return n, nil
}

func (r *run) fill(ctx context.Context) error {
	def, err := r.g.CreateSpace(ctx, space.Definition{Name: ballastSpace})
	if err != nil {
		return err
	}
	r.schedule.space = def.ID
	for keys := range slices.Chunk(r.ballast(), ballastBatch) {
		err := r.write(ctx, ballastValue, keys...)
		for began := time.Now(); errors.Is(err, grid.ErrHeldBack) && time.Since(began) < patience; {
			err = r.write(ctx, ballastValue, keys...)
		}
		if err != nil {
			return err
		}
	}
	return r.g.FlushSink(ctx, "store")
}

// readBack reads the ballast and every scheduled write that was acknowledged.
func (r *run) readBack(ctx context.Context) error {
	for size, all := range map[int][]string{ballastValue: r.ballast(), scheduledValue: r.schedule.acked} {
		for keys := range slices.Chunk(all, ballastBatch) {
			n, err := r.missing(ctx, size, keys...)
			if err != nil {
				return fmt.Errorf("read back: %w", err)
			}
			r.result.AckedLost += n
		}
	}
	return nil
}

const (
	scheduledValue = 100
	// scheduleFile tells when each request was due and how long it took, to be held against logs.
	scheduleFile = "schedule.csv"
	scheduleHead = "due,write,microseconds\n"
)

// schedule is what has become of the requests on schedule.
type schedule struct {
	space space.ID

	mu                 sync.Mutex
	acked              []string
	took               latencies
	done, failed, lost int
	failure            error  // the first
	lines              []byte // of scheduleFile
}

// measure gives a step the latencies since the last call.
func (s *schedule) measure(st *Step) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.took.moveTo(st)
}

// offer writes new entries and reads acknowledged ones, in turns, until ctx ends.
func (r *run) offer(ctx context.Context) {
	s, open, lasting := &r.schedule, make(chan struct{}, maxOpen), context.WithoutCancel(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	for i, began := 0, time.Now(); ctx.Err() == nil; i++ {
		due := began.Add(time.Duration(float64(i) / r.Rate * float64(time.Second)))
		time.Sleep(time.Until(due))
		open <- struct{}{}
		wg.Go(func() {
			defer func() { <-open }()
			s.mu.Lock()
			acked := s.acked
			s.mu.Unlock()
			key, lost, writes := "s"+strconv.Itoa(i), 0, i%2 == 0 || len(acked) == 0
			var err error
			if writes {
				err = r.write(lasting, scheduledValue, key)
			} else {
				lost, err = r.missing(lasting, scheduledValue, acked[len(acked)-1])
			}
			s.mu.Lock()
			defer s.mu.Unlock()
			took := time.Since(due)
			s.took.add(took)
			s.lines = fmt.Appendf(s.lines, "%s,%t,%d\n", due.UTC().Format(time.RFC3339Nano), writes, took.Microseconds())
			s.done, s.lost = s.done+1, s.lost+lost
			if err != nil {
				s.failed, s.failure = s.failed+1, cmp.Or(s.failure, err)
			} else if writes {
				s.acked = append(s.acked, key)
			}
		})
	}
}

// entrance is the lab as the workloads see it: they come in by the two members that stay.
type entrance struct{ *lab.Lab }

// Members implements workload.Place.
func (entrance) Members() int { return 2 }

// loaded does some acts under load, and judges the histories.
func (r *run) loaded(acts ...act) act {
	return func(ctx context.Context) error {
		defer debug.SetGCPercent(debug.SetGCPercent(loadGCPercent))
		all := workload.Portable()
		for _, w := range all {
			if err := w.Prepare(ctx, entrance{r.lab}); err != nil {
				return err
			}
		}
		loading, stop := context.WithCancel(ctx)
		defer stop()
		failed := make([]error, len(all))
		var wg sync.WaitGroup
		wg.Go(func() { r.offer(loading) })
		for i, w := range all {
			wg.Go(func() {
				h, file, err := workload.CreateHistory(r.history(w))
				if err == nil {
					o := workload.Options{Seed: 1, Clients: 4, Rate: r.Rate / float64(len(all)), Patience: requestTime}
					// Without the final reads an interrupted run would count what is still queued as lost.
					err = errors.Join(w.Run(loading, entrance{r.lab}, h, o), w.Finish(context.WithoutCancel(ctx), entrance{r.lab}, h), file.Close())
				}
				failed[i] = err
			})
		}
		err := inOrder(ctx, acts...)
		stop()
		wg.Wait()
		s := &r.schedule
		r.result.Requests, r.result.Failed, r.result.AckedLost = s.done, s.failed, s.lost
		kept := os.WriteFile(filepath.Join(r.Folder, scheduleFile), append([]byte(scheduleHead), s.lines...), 0o600)
		return errors.Join(err, s.failure, errors.Join(failed...), kept, r.judge(ctx))
	}
}

func (r *run) history(w workload.Workload) string { return filepath.Join(r.Folder, w.Name()+".jsonl") }

// judge judges the histories from their files.
func (r *run) judge(context.Context) error {
	for _, w := range workload.Portable() {
		b, err := os.ReadFile(r.history(w))
		if err != nil {
			return err
		}
		h, err := workload.ReadHistory(bytes.NewReader(b))
		if err != nil {
			return err
		}
		v := w.Judge(h)
		r.result.Requests += v.OK + v.Failed + v.Indeterminate
		r.result.AckedLost += v.AckedLost
		r.result.Failed += max(v.Indeterminate, bytes.Count(b, []byte(`"unserved":true`)))
		if v.Word() != workload.Passed {
			r.complainf("%s: %s: %q", w.Name(), v.Word(), v.Complaints)
		}
	}
	return nil
}
