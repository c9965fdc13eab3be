package follow

import (
	"context"
	"sync"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/group"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
)

// Archive reads the archived entries of a group's partitions.
type Archive interface {
	// Browse fetches a page from a store that has reached q.Since.
	Browse(ctx context.Context, p *group.Hosted, q *rpc.Browse) (rpc.Browsed, space.Seq, error)
}

// Hub tracks the change streams on a group's partitions. The client of such a stream is
// called a subscriber here, to distinguish it from a raft follower.
type Hub struct {
	*group.Group

	archive Archive
	leader  leaderIndex

	mu struct {
		sync.Mutex
		streams map[*followStream]struct{}
		closed  bool
	}
}

// NewHub returns the hub of a replica.
func NewHub(g *group.Group, archive Archive) *Hub {
	return &Hub{Group: g, archive: archive}
}

// Changed wakes the streams of the given partitions. It runs on the apply goroutine and never waits
// for a subscriber.
func (b *Hub) Changed(touched []space.PartitionID) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for s := range b.mu.streams {
		s.touch(touched)
	}
}

// Replaced makes all streams recheck all their partitions.
func (b *Hub) Replaced() {
	b.mu.Lock()
	defer b.mu.Unlock()
	for s := range b.mu.streams {
		s.touchAll()
	}
}

// Close rejects new streams, and wakes the existing ones so that they end.
func (b *Hub) Close() {
	b.mu.Lock()
	b.mu.closed = true
	b.mu.Unlock()
	b.Replaced()
}

func (b *Hub) join(s *followStream) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.mu.closed {
		return false
	}
	if b.mu.streams == nil {
		b.mu.streams = map[*followStream]struct{}{}
	}
	b.mu.streams[s] = struct{}{}
	return true
}

func (b *Hub) leave(s *followStream) {
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.mu.streams, s)
}
