//go:build proof

package transactions

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab/labtest"
	"github.com/spacegrid/spacegrid/processingunit"
)

const (
	// memberCommand makes the test binary a member with busyUnit.
	memberCommand = "member"
	// memberQuota is each member's share of a core, so that three and their callers fit on two.
	memberQuota = 0.4
	// handlerWork is the CPU time that the handler spends on its own computation.
	handlerWork = 200 * time.Microsecond

	quotaCallers, quotaItems  = 256, 65536
	quotaWarmup, quotaMeasure = 2 * time.Second, 6 * time.Second
)

type busySale struct {
	Item  string `grid:"item,routing"`
	Order string `grid:"order"`
	// Hashes is the work to do. The caller calibrates it, because a throttled member cannot.
	Hashes int `grid:"hashes"`
}

var (
	sellTagged = processingunit.Method[busySale, int]{Unit: "busy", Name: "tagged"}
	sellAcross = processingunit.Method[busySale, int]{Unit: "busy", Name: "across"}
)

func busyUnit() *processingunit.Unit {
	u := processingunit.New("busy")
	sell := func(_ context.Context, tx *grid.Tx, r busySale) (pid int, err error) {
		if _, err := tx.Read(grid.DefaultSpace, []byte(r.Item)); err != nil && !errors.Is(err, grid.ErrNotFound) {
			return 0, err
		}
		value := hashRepeatedly(r.Hashes)
		return os.Getpid(), errors.Join(
			tx.Write(grid.DefaultSpace, grid.Entry{Key: []byte(r.Item), Value: value}),
			tx.Write(grid.DefaultSpace, grid.Entry{Key: []byte(r.Order), Value: value}),
		)
	}
	sellTagged.Handle(u, sell)
	sellAcross.HandleAcross(u, sell)
	return u
}

func hashRepeatedly(n int) []byte {
	var sum [sha256.Size]byte
	for range n {
		sum = sha256.Sum256(sum[:])
	}
	return sum[:]
}

// hashesIn returns how many hashes take the given CPU time. The fastest of many samples was not preempted.
func hashesIn(work time.Duration) int {
	const sample = 1000
	fastest := time.Hour
	for range 200 {
		began := time.Now()
		hashRepeatedly(sample)
		fastest = min(fastest, time.Since(began))
	}
	return int(sample * work / fastest)
}

// BenchmarkHandlersWithQuota compares the default of one raft group with one group for each member, where handlers
// compute and each member has a CPU quota. If the leader ran all handlers, one group would reach a third.
func BenchmarkHandlersWithQuota(b *testing.B) {
	program, err := os.Executable()
	labtest.Must(b, err)
	hashes := hashesIn(handlerWork)
	for _, groups := range []int{0, members} {
		l := labtest.Open(b, lab.Config{Members: members, Groups: groups, Command: []string{memberCommand}, DiskBytes: -1})
		for _, m := range l.All() {
			m.Use(program)
		}
		labtest.StartWhole(b, l)
		labtest.Must(b, l.AwaitAligned(b.Context(), patience))
		g := labtest.Dial(b, l.Connect)
		for _, method := range []processingunit.Method[busySale, int]{sellTagged, sellAcross} {
			rate, busiest := callThrottled(b, l, func() (int, error) {
				sale := busySale{Item: strconv.Itoa(rand.IntN(quotaItems)), Order: strconv.FormatUint(rand.Uint64(), 36), Hashes: hashes}
				if method.Name == sellTagged.Name {
					sale.Order += "{" + sale.Item + "}"
				}
				return method.Call(b.Context(), g, sale)
			})
			name := fmt.Sprintf("%s-groups=%d", method.Name, max(groups, 1))
			b.ReportMetric(rate, name+"/s")
			b.ReportMetric(busiest, name+"-busiest")
		}
		l.KillAll()
	}
}

// callThrottled returns the calls per second that throttled members complete, and the largest share that one of them
// has run. call returns the process that ran the handler.
func callThrottled(b *testing.B, l *lab.Lab, call func() (pid int, err error)) (rate, busiest float64) {
	ctx, unthrottle := context.WithCancel(b.Context())
	load := labtest.NewLoad(b)
	defer load.Stop()
	defer unthrottle()
	for _, m := range l.All() {
		load.Go(func() {
			if err := m.Throttle(ctx, memberQuota); err != nil {
				b.Error(err)
			}
		})
	}
	calls := map[int]*atomic.Int64{}
	for _, m := range l.All() {
		calls[m.PID()] = new(atomic.Int64)
	}
	for range quotaCallers {
		load.Repeat(0, func(int) error {
			pid, err := call()
			if err == nil {
				calls[pid].Add(1)
			}
			return err
		})
	}
	time.Sleep(quotaWarmup)
	for _, n := range calls {
		n.Store(0)
	}
	time.Sleep(quotaMeasure)
	var all, most int64
	for _, n := range calls {
		all, most = all+n.Load(), max(most, n.Load())
	}
	return float64(all) / quotaMeasure.Seconds(), float64(most) / float64(all)
}
