package datapump_test

import (
	"context"
	"math"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/datapump/sinktest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/order"
	"github.com/spacegrid/spacegrid/internal/service/merge"
)

// orderedRig is an ordered sink in memory, and the leader of its one partition.
type orderedRig struct {
	*flaky
	src    *sinktest.Source
	pump   atomic.Pointer[datapump.Pump]
	prompt atomic.Bool
}

func (r *orderedRig) Standings(context.Context) (map[space.PartitionID]datapump.PartitionStanding, error) {
	_, at := r.Read(0)
	return map[space.PartitionID]datapump.PartitionStanding{0: {Standing: datapump.Standing{Seq: at.Seq}, History: at.History}}, nil
}

func (r *orderedRig) Hosting() (hosts, remote bool) { return r.pump.Load() != nil, false }

func (*orderedRig) Partitions() int { return 1 }

func (r *orderedRig) Collect(_ context.Context, q *merge.Request) (*merge.Reply, error) {
	offers := r.pump.Load().Offer(q, []merge.End{{Last: r.src.Last()}}) //nolint:staticcheck // the rig stands for the grid
	return &merge.Reply{Stamp: order.Stamp{Count: math.MaxInt64}, Offers: offers}, nil
}

// write makes some changes, and returns how long it takes until wait has returned and the pump knows that the sink has them.
func (r *orderedRig) write(changes int, wait func()) time.Duration {
	began := time.Now()
	for range changes {
		r.src.Put(1, "k", "v")
	}
	r.pump.Load().Notify(0)
	wait()
	for synctest.Wait(); r.pump.Load().Watermarks()[0].Seq < r.src.Last(); synctest.Wait() {
		time.Sleep(time.Millisecond)
	}
	return time.Since(began)
}

// An ordered sink that keeps up gets a batch in each Linger. A lone change, a backlog, a flush and a prompt sink do not wait.
func TestOrderedLinger(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const linger = 100 * time.Millisecond
		r := &orderedRig{flaky: newFlaky(), src: sinktest.NewSource(0, space.History{1})}
		p := open(t, datapump.Config{Sink: r, Linger: linger, Ordering: &datapump.Ordering{Leaders: r, Prompt: r.prompt.Load}}) //nolint:staticcheck // as above
		r.pump.Store(p)
		r.src.Define(1)
		add(t, p, r.src)
		flush(t, p)
		nothing := func() {}
		for _, step := range []struct {
			what    string
			before  time.Duration
			prompt  bool
			changes int
			wait    func()
			want    time.Duration
		}{
			{"a lone change", linger, false, 1, nothing, 0},
			{"the next change", 0, false, 1, nothing, linger},
			{"a later change", linger / 4, false, 1, nothing, linger * 3 / 4},
			{"a flush", 0, false, 1, func() { flush(t, p) }, 0},
			{"a wait for one change", 0, false, 1, func() {
				if err := p.WaitDurable(t.Context(), 0, r.src.Last()); err != nil {
					t.Error(err)
				}
			}, 0},
			{"a backlog", linger, false, 5000, nothing, 0},
			{"the first change of a prompt sink", linger, true, 1, nothing, 0},
			{"the next change of a prompt sink", 0, true, 1, nothing, 0},
		} {
			time.Sleep(step.before)
			r.prompt.Store(step.prompt)
			if took := r.write(step.changes, step.wait); took != step.want {
				t.Errorf("%s has taken %v, want %v", step.what, took, step.want)
			}
		}
	})
}
