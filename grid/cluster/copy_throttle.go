package cluster

import (
	"context"
	"io"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/control"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/pace"
	"github.com/spacegrid/spacegrid/internal/scale"
)

const (
	// paceSlack is how far a copy may be ahead of its rate, so that it does not sleep for every read.
	paceSlack = 2 * time.Millisecond
	// copyPatience bounds how long one copy gives way to requests.
	copyPatience = 2 * time.Minute
)

// copyThrottle is where copies arrive on a member: it slows them to the cluster's rate, and knows how
// far they are. Slowing senders instead would let several of them overwhelm one receiver.
type copyThrottle struct {
	n         *Node
	received  atomic.Int64
	snapshots [control.GroupLimit + 1]copyProgress
	begun     [control.GroupLimit + 1]atomic.Bool // a snapshot for this replica has come before

	mu   sync.Mutex
	free time.Time // when the bytes so far have had their time
}

// admit counts bytes, and if they are paced waits until it is their turn or ctx has ended.
// It reports whether it has waited.
func (in *copyThrottle) admit(ctx context.Context, size int, paced bool) (waited bool) {
	if in.received.Add(int64(size)); !paced {
		return false
	}
	rate := control.ScaleOf(in.n.control.State()).Pace().CopyRate
	in.mu.Lock()
	now := time.Now()
	wait := max(0, in.free.Sub(now))
	in.free = now.Add(wait + time.Duration(size)*time.Second/time.Duration(rate))
	in.mu.Unlock()
	if wait > paceSlack {
		in.n.sleep(wait, ctx.Done(), nil)
	}
	return wait > paceSlack
}

// snapshot is replica.TransportConfig.Receive. Only a new replica is slowed: a voter that has
// fallen behind is missed by its group.
func (in *copyThrottle) snapshot(group uint32, size int64, r io.Reader) io.Reader {
	s := in.n.control.State()
	g, ok := s.Group(GroupID(group))
	if !ok {
		return r
	}
	mine, _ := g.Replica(in.n.name)
	paced := s.Level >= space.LevelManaged && mine.Role == Learner && !control.Returns(g, mine)
	in.snapshots[group].begin(size)
	var job pace.Job
	// A second snapshot says that the log has run away from the first.
	if again := in.begun[group].Swap(true); paced && !again {
		job = pace.Spare(copyPatience, nil)
	}
	return readerFunc(func(b []byte) (int, error) {
		job.Step()
		n, err := r.Read(b[:min(len(b), partBytes)])
		in.snapshots[group].advance(int64(n))
		if in.admit(in.n.ctx, n, paced) {
			job.Resume()
		}
		return n, err
	})
}

// urgent reports whether copies and what follows them go before requests.
func (in *copyThrottle) urgent() bool { return control.Urgent(in.n.control.State()) }

// capacityRequest asks a member whether it can have a part in a copy.
type capacityRequest struct {
	Bytes int64 `json:"bytes"` // that it is to receive
	Move  bool  `json:"move"`  // of a partition
	Store bool  `json:"store"` // it must keep one
}

// diskCopies is how often a member's disk has what it holds: in the log or a second snapshot, in
// a snapshot, and in the store.
const diskCopies = 3

// capacityChecker is a Store that knows whether its disk can take so many bytes more.
type capacityChecker interface{ Room(bytes int64) error }

// refusalReason says why this member cannot, or nothing.
func (in *copyThrottle) refusalReason(q capacityRequest) string {
	n := in.n
	if q.Store && n.cfg.Store == nil {
		return "it keeps no store"
	}
	// No other group may feed what a snapshot here takes to stand still.
	for g := range n.groups {
		if h := n.groups[g].Load(); q.Move && h != nil && (h.fsm.loading.Load() || h.storeBacked()) {
			return "it has not finished its cold start"
		}
	}
	if store, ok := n.cfg.Store.(capacityChecker); ok && q.Bytes > 0 {
		if err := store.Room(diskCopies * q.Bytes); err != nil {
			return err.Error()
		}
	}
	return ""
}

// copyProgress is how far one copy is. Any goroutine may use it.
type copyProgress struct {
	mu          sync.Mutex
	copy        scale.Copy
	begun, last time.Time
}

func (p *copyProgress) begin(total int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.copy, p.begun = scale.Copy{Total: total}, time.Now()
}

func (p *copyProgress) advance(size int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.copy.Done += size
	p.copy.Total, p.last = max(p.copy.Total, p.copy.Done), time.Now()
}

// reach notes the step of a move that is done.
func (p *copyProgress) reach(step string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.copy.Step = step; step != scale.StepBegin {
		p.copy.Total = p.copy.Done
	}
}

func (p *copyProgress) wait(why string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.copy.Waits = why
}

func (p *copyProgress) view() scale.Copy {
	p.mu.Lock()
	defer p.mu.Unlock()
	c, until := p.copy, p.last
	if c.Done < c.Total {
		until = time.Now()
	}
	if took := until.Sub(p.begun).Seconds(); took > 0 && c.Done > 0 {
		c.Rate = int64(float64(c.Done) / took)
		c.Left = int64(math.Ceil(took * float64(c.Total-c.Done) / float64(c.Done)))
	}
	return c
}
