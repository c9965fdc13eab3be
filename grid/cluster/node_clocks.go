package cluster

import (
	"context"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/codec"
	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/router"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
	"github.com/spacegrid/spacegrid/internal/sys/wake"
)

const (
	// clocksEvery is how soon after a leader change a member reads its partitions' clocks and
	// persists their zero points. It is also the timeout for asking a leader.
	clocksEvery = 500 * time.Millisecond
	// readingAge is how often a clock is read again under the same leader, because clocks drift.
	readingAge = time.Minute
	// zerosFormat is the format version, and the first byte, of the record of zero points.
	zerosFormat = 1
)

// clockStore is a Store that can persist one record for the partition clocks. With any other Store,
// leases resume after a cold start with the time that they had left.
type clockStore interface {
	// Clocks returns the record last passed to KeepClocks, or nil.
	Clocks() ([]byte, error)
	// KeepClocks blocks until the record is durable.
	KeepClocks(record []byte) error
}

// partitionClocks tracks the clocks of a member's partitions, so that it can account for the time
// without a leader when it takes over: see skipOutage.
type partitionClocks struct {
	stored   map[space.PartitionID]storedZero // as loaded at the start, or after a restore; read-only once there are replicas
	written  map[space.PartitionID]storedZero // as last persisted; guarded by slot
	slot     chan struct{}                    // one-slot semaphore, because Close may persist concurrently
	readings sync.Map                         // space.PartitionID to clockReading
}

// storedZero is the zero point of a partition's clock (its Zero) in an epoch.
type storedZero struct {
	Partition space.PartitionID
	Epoch     space.Epoch
	Zero      int64
}

// clockReading is a lower bound on a partition's clock at a given local time.
type clockReading struct {
	history space.History
	clock   space.Time
	at      time.Time
}

func (c *partitionClocks) reading(p space.PartitionID) (clockReading, bool) {
	v, _ := c.readings.Load(p)
	r, ok := v.(clockReading)
	return r, ok
}

// loadZeros loads the zero points from the store. It runs before any replica is opened.
func (n *localNode) loadZeros() {
	store := n.ext.clocks
	if store == nil {
		return
	}
	b, err := store.Clocks()
	if err == nil {
		n.clocks.stored, err = decodeZeros(b)
	}
	if err != nil {
		n.Log.Warn("after a cold start leases would go on where they stood", "err", err)
	}
	n.clocks.written = n.clocks.stored
}

// withZeros returns a restore after which the zero points are loaded again. restore may be nil.
func (n *localNode) withZeros(restore func(context.Context) error) func(context.Context) error {
	if restore == nil {
		return nil
	}
	return func(ctx context.Context) error {
		err := restore(ctx)
		n.clocks.slot <- struct{}{}
		defer func() { <-n.clocks.slot }()
		n.loadZeros()
		return err
	}
}

func decodeZeros(b []byte) (map[space.PartitionID]storedZero, error) {
	if len(b) == 0 {
		return nil, nil
	}
	list := make([]storedZero, (len(b)-1)/binary.Size(storedZero{}))
	if n, err := binary.Decode(b[1:], binary.LittleEndian, list); err != nil || b[0] != zerosFormat || n != len(b)-1 {
		return nil, fmt.Errorf("cluster: the store's record of clocks, of format %d, does not read", b[0])
	}
	zeros := map[space.PartitionID]storedZero{}
	for _, z := range list {
		zeros[z.Partition] = z
	}
	return zeros, nil
}

// watchClocks keeps the readings and the persisted zero points up to date until the member closes.
func (n *localNode) watchClocks() {
	type asked struct {
		epoch space.Epoch
		at    time.Time
	}
	last := map[GroupID]asked{}
	for backoff.Pause(n.Ctx, wake.OnBeat(clocksEvery)) {
		var all []*groupReplica
		for g := range n.groups {
			if h := n.replicaOf(GroupID(g)); h != nil {
				all = append(all, h)
			}
		}
		n.persistZeros(all)
		for _, h := range all {
			epoch := space.Epoch(0)
			for _, p := range h.FSM.All() {
				if p.Level() >= space.LevelExact {
					epoch += p.EpochInfo().Epoch // a newly arrived partition changes the sum too
				}
			}
			if was := last[h.ID]; epoch != 0 && (epoch != was.epoch || time.Since(was.at) > readingAge) && n.readClocks(h.ID) {
				last[h.ID] = asked{epoch, time.Now()}
			}
		}
	}
}

// readClocks asks a group's leader for its clocks, and reports whether it answered.
func (n *localNode) readClocks(g GroupID) bool {
	ctx, cancel := context.WithTimeout(n.Ctx, clocksEvery)
	defer cancel()
	greetings, err := router.Ask(ctx, n.router, g, Linearizable, func(ctx context.Context, s Service) ([]Greeting, error) {
		return s.Hello(ctx, router.Own(n.Cluster.State(), g))
	})
	if err != nil {
		return false
	}
	now := time.Now()
	for _, x := range greetings {
		n.clocks.readings.Store(x.Partition, clockReading{x.History, x.Clock, now})
	}
	return true
}

// answerClocks handles the request that borrowReadings sends.
func (n *localNode) answerClocks() []byte {
	var list []Greeting
	for p := range n.Cluster.State().Table {
		if r, ok := n.clocks.reading(space.PartitionID(p)); ok {
			list = append(list, Greeting{Partition: space.PartitionID(p), History: r.history, Clock: r.clock.Add(time.Since(r.at))})
		}
	}
	e := &codec.Encoder{}
	codec.PutList(e, list, func(e *codec.Encoder, x *Greeting) {
		e.Uint(uint64(x.Partition))
		e.B = append(e.B, x.History[:]...)
		e.Int(int64(x.Clock))
	})
	return e.B
}

// borrowReadings fills in missing readings from the first other replica of the group that has any.
// It blocks for at most clocksEvery.
func (n *localNode) borrowReadings(ctx context.Context, id GroupID) {
	s := n.Cluster.State()
	g, ok := s.Group(id)
	if !ok {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, clocksEvery)
	defer cancel()
	var wg sync.WaitGroup
	for _, other := range g.Replicas {
		if other.Member == n.ID {
			continue
		}
		wg.Go(func() {
			b, err := n.Call(ctx, other.Member, rpc.CallClocks, nil)
			now, d := time.Now(), &codec.Decoder{B: b}
			list := codec.List(d, len(s.Table), func(d *codec.Decoder) (x Greeting) {
				x.Partition = space.PartitionID(d.Uint(uint64(len(s.Table) - 1)))
				d.Fixed(x.History[:])
				x.Clock = space.Time(d.Int())
				return x
			})
			if err != nil || d.Err != nil {
				return
			}
			for _, x := range list {
				if mv, moving := control.ScaleOf(s).MoveOf(id); s.Table[x.Partition] == id || moving && mv.Partition == x.Partition {
					n.clocks.readings.LoadOrStore(x.Partition, clockReading{x.History, x.Clock, now})
					cancel()
				}
			}
		})
	}
	wg.Wait()
}

// persistZeros writes the replicas' zero points to the store if any has changed. After a failure,
// the next call retries.
func (n *localNode) persistZeros(all []*groupReplica) {
	store := n.ext.clocks
	if store == nil {
		return
	}
	n.clocks.slot <- struct{}{}
	defer func() { <-n.clocks.slot }()
	zeros := map[space.PartitionID]storedZero{}
	maps.Copy(zeros, n.clocks.written)
	for _, h := range all {
		for id, p := range h.FSM.All() {
			if level, f := p.Level(), p.EpochInfo(); level >= space.LevelExact && (n.feeds.store.feeder(id) == h || n.feeds.store.feeder(id) == nil) {
				zeros[id] = storedZero{id, f.Epoch, f.Wall}
			}
		}
	}
	if maps.Equal(zeros, n.clocks.written) {
		return
	}
	list := slices.SortedFunc(maps.Values(zeros), func(a, b storedZero) int { return int(a.Partition) - int(b.Partition) })
	b, err := binary.Append([]byte{zerosFormat}, binary.LittleEndian, list)
	if err == nil {
		err = store.KeepClocks(b)
	}
	if err != nil {
		n.Log.Debug("the clocks are not written down yet", "err", err)
		return
	}
	n.clocks.written = zeros
}
