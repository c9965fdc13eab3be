package handle

import (
	"bytes"
	"context"

	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
	"github.com/spacegrid/spacegrid/internal/entry/structchange"
)

// EventElement is the element of a structure that an event is about.
//
//	kind        ID                                               Value
//	list        a position; IDs compare as bytes in list order   the item
//	set         the member                                       empty
//	sorted set  the member                                       see Score
//	map         the field's name                                 msgpack: see Unmarshal
//	stream      see StreamID                                     a msgpack array of names and values
type EventElement struct {
	ID    []byte
	Value []byte // empty if the element was removed
	// Through is set for ElementsRemoved: all elements from ID up to and including this one are gone.
	Through []byte
}

// Score returns the score of a sorted set's element, and NaN if that was removed.
func (x *EventElement) Score() float64 { return structure.ScoreOf(x.Value) }

// StreamID returns the ID of a stream's entry as Redis writes it. It returns "" for the elements in which a stream
// keeps its consumer groups.
func (x *EventElement) StreamID() string {
	if id, ok := structure.EntryID(x.ID); ok {
		return id.String()
	}
	return ""
}

func (x *EventElement) detach() *EventElement {
	if x == nil {
		return nil
	}
	return &EventElement{bytes.Clone(x.ID), bytes.Clone(x.Value), bytes.Clone(x.Through)}
}

// setElement completes the event of a change of elements.
func (e *Event) setElement(c *space.Change) {
	e.Entry, e.Element = Entry{Key: c.Key, Kind: c.Kind}, &EventElement{ID: c.Element, Value: c.Value}
	if c.Op == space.ElementsRemoved {
		e.Element.Value, e.Element.Through = nil, c.Value
	}
}

// classifyStructure is classify for a change of a structure. No filter matches one.
func (w *Watcher) classifyStructure(c *space.Change) (EventKind, bool) {
	if !w.filter.All() {
		return Unmatched, c.Op == space.Updated && c.Cause == space.Replaced
	}
	switch c.Op {
	case space.ElementPut:
		return ElementPut, true
	case space.ElementRemoved:
		return ElementRemoved, true
	case space.ElementsRemoved:
		return ElementsRemoved, true
	case space.Written:
		return Written, true
	case space.Removed:
		return Removed, true
	default:
		return Updated, true
	}
}

// snapshotElements yields the elements in a page of a snapshot.
func snapshotElements(it *rpc.FollowItem, spaceName string, yield func(Event) bool) bool {
	for i := range it.Changes {
		e := Event{Kind: SnapshotElement, Space: spaceName, Partition: it.Partition, Seq: it.Changes[i].Seq}
		if e.setElement(&it.Changes[i]); !yield(e) {
			return false
		}
	}
	return true
}

// sendElements follows a page of a consistent snapshot with the elements of its structures, if the watch wants them.
func (w *Watcher) sendElements(ctx context.Context, s *GridSnapshot, id space.ID, page []space.Entry, send func(rpc.FollowItem) error) error {
	if !w.req.Elements {
		return nil
	}
	return s.Held.Expand(ctx, id, page, func(*space.Entry) error { return nil }, func(root *space.Entry, elements []structure.Element) error {
		it := rpc.FollowItem{Kind: rpc.FollowEntries, Partition: w.h.PartitionOf(id, root.Key), Space: id}
		for _, x := range elements {
			it.Changes = append(it.Changes, structchange.Put(id, root, x))
		}
		return send(it)
	})
}
