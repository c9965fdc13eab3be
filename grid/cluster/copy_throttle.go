package cluster

import (
	"context"
	"io"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/status/scale"
	"github.com/spacegrid/spacegrid/internal/sys/budget"
	"github.com/spacegrid/spacegrid/internal/sys/pace"
)

const (
	// paceSlack is how far a copy may run ahead of its rate, so that it need not sleep after every
	// read.
	paceSlack = 2 * time.Millisecond
	// copyPatience limits how long one copy yields to requests.
	copyPatience = 2 * time.Minute
)

// copyThrottle limits the copies that arrive on a member to the cluster's copy rate, and tracks
// their progress. It throttles the receiver because several throttled senders could still overwhelm
// one receiver together.
type copyThrottle struct {
	n         *localNode
	received  atomic.Int64
	snapshots [control.GroupLimit + 1]copyProgress
	begun     [control.GroupLimit + 1]atomic.Bool // this replica has received a snapshot before

	mu   sync.Mutex
	free time.Time // when the bytes admitted so far are paid for at the rate
}

// admit counts received bytes. If paced is true, it blocks until the rate allows them or ctx ends.
// It reports whether it waited.
func (in *copyThrottle) admit(ctx context.Context, size int, paced bool) (waited bool) {
	if in.received.Add(int64(size)); !paced {
		return false
	}
	rate := control.ScaleOf(in.n.Cluster.State()).Pace().CopyRate
	in.mu.Lock()
	now := time.Now()
	wait := max(0, in.free.Sub(now))
	in.free = now.Add(wait + time.Duration(size)*time.Second/time.Duration(rate))
	in.mu.Unlock()
	if wait > paceSlack {
		in.n.Sleep(wait, ctx.Done(), nil)
	}
	return wait > paceSlack
}

// snapshot implements replica.TransportConfig.Receive. Only a new replica is throttled, because a
// group needs a lagging voter back quickly.
func (in *copyThrottle) snapshot(group uint32, size int64, r io.Reader) io.Reader {
	s := in.n.Cluster.State()
	g, ok := s.Group(GroupID(group))
	if !ok {
		return r
	}
	mine, _ := g.Replica(in.n.ID)
	paced := s.Level >= space.LevelManaged && mine.Role == Learner && !control.Returns(g, mine)
	in.snapshots[group].begin(size)
	var job pace.Job
	// A second snapshot means that the log has outrun the first, so this one does not yield.
	if again := in.begun[group].Swap(true); paced && !again {
		job = pace.Spare(copyPatience, nil)
	}
	return throttledReader(func(b []byte) (int, error) {
		job.Step()
		n, err := r.Read(b[:min(len(b), partBytes)])
		in.snapshots[group].advance(int64(n))
		if in.admit(in.n.Ctx, n, paced) {
			job.Resume()
		}
		return n, err
	})
}

// urgent reports whether copies, and the work that follows them, take priority over requests.
func (in *copyThrottle) urgent() bool { return control.Urgent(in.n.Cluster.State()) }

// capacityRequest asks a member whether it can take part in a copy.
type capacityRequest struct {
	Bytes int64 `json:"bytes"` // that the member would receive
	Move  bool  `json:"move"`  // the copy is a partition move
	Store bool  `json:"store"` // the member must have a store
	// Transient says that the member holds the partition already, and so needs the memory only during the move.
	Transient bool `json:"transient,omitempty"`
}

// lacksMemory is the reason why a member refuses a copy for which it has too little memory.
const lacksMemory = "it has too little memory for the copy (add a member, or raise --max-memory)"

// diskCopies is how many times a member's data is on its disk: in the log or a second snapshot, in
// a snapshot, and in the store.
const diskCopies = 3

// capacityChecker is a Store that can check whether its disk has room for more bytes.
type capacityChecker interface{ Room(bytes int64) error }

// refusalReason returns why this member cannot take part in a copy, or "" if it can.
func (in *copyThrottle) refusalReason(q capacityRequest) string {
	n := in.n
	if q.Store && n.cfg.Store == nil {
		return "it keeps no store"
	}
	// No other group may feed a partition whose store position a local snapshot depends on.
	for g := range n.groups {
		if h := n.groups[g].Load(); q.Move && h != nil && (h.FSM.Loading.Load() || h.storeBacked()) {
			return "it has not finished its cold start"
		}
	}
	if store := n.ext.room; store != nil && q.Bytes > 0 {
		if err := store.Room(diskCopies * q.Bytes); err != nil {
			return err.Error()
		}
	}
	if q.Bytes > 0 && control.KeepsFewestGroups(n.Cluster.State()) && !in.hasMemoryFor(q) {
		return lacksMemory
	}
	return ""
}

// hasMemoryFor reports whether this member would still accept writes with a copy. A transient copy may take
// it further, because such moves are what relieves a full member.
func (in *copyThrottle) hasMemoryFor(q capacityRequest) bool {
	bytes := q.Bytes
	if !q.Move && (in.n.Logs == nil || in.n.Cluster.State().Groups[0].Durability == Memory) {
		bytes *= 2 // the snapshot is held beside the entries
	}
	level := in.n.capacity.MemoryLevelWith(bytes)
	return level < budget.Full || q.Transient && level < budget.Critical
}

// copyProgress tracks the progress of one copy. It is safe for concurrent use.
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

// reach records that a step of a move has completed.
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

type throttledReader func([]byte) (int, error)

func (f throttledReader) Read(b []byte) (int, error) { return f(b) }
