package cluster

import (
	"bytes"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/group"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
)

// A lookup of a structure's entry may carry a query for its elements. The query runs on an immutable copy,
// so it holds up no write, and it is confirmed like the lookup.

const (
	// pinTime is how long a structure is kept for the next page of a read, and maxPins bounds those of one replica.
	pinTime = 10 * time.Second
	maxPins = 256
)

// structurePins keeps the structures whose reads have been cut into pages, so that all pages are of one moment.
type structurePins struct {
	mu   sync.Mutex
	pins []*structurePin
}

type structurePin struct {
	partition space.PartitionID
	space     space.ID
	entry     space.Entry // its version identifies it within the partition
	elements  *structure.Structure
	timer     *time.Timer
}

func (ps *structurePins) find(p space.PartitionID, version space.Seq) *structurePin {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	for _, pin := range ps.pins {
		if pin.partition == p && pin.entry.Version == version {
			pin.timer.Reset(pinTime)
			return pin
		}
	}
	return nil
}

// add keeps a structure, unless it is kept already or there are too many. Without its pin, a read fails only if
// the structure changes between two pages.
func (ps *structurePins) add(pin *structurePin) {
	if ps.find(pin.partition, pin.entry.Version) != nil {
		return
	}
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if len(ps.pins) < maxPins {
		ps.pins = append(ps.pins, pin)
		pin.timer = time.AfterFunc(pinTime, func() {
			ps.mu.Lock()
			defer ps.mu.Unlock()
			ps.pins = slices.DeleteFunc(ps.pins, func(other *structurePin) bool { return other == pin })
		})
	}
}

// readQueried is read for a Get with a query.
func (h *groupReplica) readQueried(ctx context.Context, l *leadership, get *Get, found *Found) error {
	p := h.FSM.Partition(get.Partition)
	if p == nil {
		return &NotLeaderError{Group: h.ID}
	}
	if get.Query.Await {
		if err := h.awaitStructure(ctx, p, get); err != nil {
			return err
		}
	}
	if err := h.read(ctx, l, get, found); err != nil {
		return err
	}
	return h.answerQuery(ctx, p, get, found)
}

// answerQuery adds the answer to a lookup that has found its entry. If the query is for a version that is gone, the
// code becomes CodeConflict.
func (h *groupReplica) answerQuery(ctx context.Context, p *group.Hosted, get *Get, found *Found) error {
	q := get.Query
	if q.Await {
		return nil
	}
	if q.Version != 0 && space.Seq(q.Version) != found.Entry.Version {
		*found = Found{Code: space.CodeConflict}
		// The comparison of the key keeps a user to the structures that it may read.
		if pin := h.pins.find(get.Partition, space.Seq(q.Version)); pin != nil && pin.space == get.Space && bytes.Equal(pin.entry.Key, get.Key) {
			*found = Found{Entry: pin.entry, Answer: new(q.Run(pin.elements))}
		}
		return nil
	}
	if found.Code != space.OK || !found.Entry.Kind.IsStructure() {
		return nil
	}
	s := p.Elements(get.Space, &found.Entry)
	if s == nil { // a command has come between
		if err := h.Inspect(ctx, func() {
			found.Entry, found.Code = p.Get(get.Space, get.Key)
			s = p.Elements(get.Space, &found.Entry)
		}); err != nil {
			return err
		}
		if found.Code == space.CodeArchived { // the command has removed the structure
			if err := h.archiver.ReadArchived(ctx, p, get, found); err != nil {
				return err
			}
		}
		if s == nil || q.Version != 0 {
			return h.answerQuery(ctx, p, get, found)
		}
	}
	if found.Answer = new(q.Run(s)); found.Answer.Result.More {
		h.pins.add(&structurePin{partition: get.Partition, space: get.Space, entry: found.Entry, elements: s})
	}
	return nil
}

// answerAtOnce is answerQuery for the fast paths. It reports whether found is usable.
func answerAtOnce(c *group.Hosted, get *Get, found *Found) bool {
	switch q := get.Query; {
	case q.Await || q.Version != 0:
		return false
	case found.Code != space.OK || !found.Entry.Kind.IsStructure():
		return true
	}
	s := c.Elements(get.Space, &found.Entry)
	if s != nil {
		found.Answer = new(get.Query.Run(s))
	}
	return s != nil && !found.Answer.Result.More
}

// awaitStructure is the long poll of a query with Await. It blocks for at most rpc.WaitSlice.
func (h *groupReplica) awaitStructure(ctx context.Context, p *group.Hosted, get *Get) error {
	changed := make(chan struct{}, 1)
	var stop func()
	err := h.Inspect(ctx, func() {
		e, _ := p.Get(get.Space, get.Key)
		if !e.Kind.IsStructure() {
			e.Version = 0
		}
		if e.Version == space.Seq(get.Query.Version) {
			stop = p.Notify(get.Space, get.Key, func() {
				select {
				case changed <- struct{}{}:
				default:
				}
			})
		}
	})
	if err != nil || stop == nil {
		return err
	}
	timer := time.NewTimer(rpc.WaitSlice)
	defer timer.Stop()
	select {
	case <-changed:
	case <-timer.C:
	case <-ctx.Done():
	case <-h.Ctx.Done():
	}
	// This also waits for the end of the command that has notified.
	return h.Inspect(context.WithoutCancel(ctx), stop)
}

func (n *localNode) Elements(id space.ID, key []byte, version space.Seq) *structure.Structure {
	state := n.Cluster.State()
	partition := state.PartitionOf(id, key)
	if h := n.replicaOf(state.Table[partition]); h != nil {
		if p := h.FSM.Partition(partition); p != nil {
			if e, _ := p.Get(id, key); e.Version == version {
				return p.Elements(id, &e)
			}
		}
	}
	return nil
}
