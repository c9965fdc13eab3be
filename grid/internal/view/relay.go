package view

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/sys/wake"
)

const (
	// relayBytes bounds the changes that a member keeps for the clients of one view. A client that
	// falls further behind gets snapshots.
	relayBytes = 8 << 20
	// messageBytes is the size at which a message of a stream, or a batch of pending writes, is cut.
	messageBytes = 64 << 10
	// maxSnapshots bounds the snapshots of partitions that one view sends at a time. A snapshot counts
	// for snapshotTurn at most, so that frozen clients do not block the others.
	maxSnapshots = 4
	snapshotTurn = time.Second
)

// relay streams a member's view to its clients. It keeps a short changelog of encoded items, so each
// change is encoded once for all of them, and the replicas do not serve a stream for each.
type relay struct {
	v         *View
	added     wake.Notifier
	snapshots chan struct{} // semaphore
	clients   atomic.Int64

	mu      sync.Mutex
	records []relayRecord
	first   uint64 // the number of records[0]
	bytes   int
	// bases has, for each partition, the position after which all changes are among the records.
	bases    []space.Position
	replaced uint64 // counts the snapshots that the view has got
}

type relayRecord struct {
	partition space.PartitionID
	at        space.Position
	item      []byte
}

func newRelay(v *View) *relay {
	return &relay{v: v, snapshots: make(chan struct{}, maxSnapshots), bases: make([]space.Position, len(v.parts))}
}

// append adds an item with changes. The caller holds the partition's lock.
func (r *relay) append(it *Item) {
	record := relayRecord{it.Partition, it.Position, appendItem(make([]byte, 0, itemBytes(it)), it)}
	r.mu.Lock()
	r.records = append(r.records, record)
	for r.bytes += record.size(); r.bytes > relayBytes && len(r.records) > 1; r.first++ {
		old := &r.records[0]
		if base := &r.bases[old.partition]; base.History == old.at.History {
			base.Seq = max(base.Seq, old.at.Seq)
		}
		r.bytes -= old.size()
		*old, r.records = relayRecord{}, r.records[1:]
	}
	r.mu.Unlock()
	r.added.Notify()
}

func (r *relayRecord) size() int { return cap(r.item) + 64 }

// replace notes that a partition has continued from a snapshot. The caller holds its lock.
func (r *relay) replace(id space.PartitionID, at space.Position) {
	r.mu.Lock()
	r.bases[id] = at
	r.replaced++
	r.mu.Unlock()
	r.added.Notify()
}

// relayClient is how far one stream has come.
type relayClient struct {
	at       []space.Position
	lacking  []bool // the partitions that need a snapshot
	next     uint64 // the number of the next record
	replaced uint64
}

// serve streams the view from the given positions on, until ctx ends or send fails. Snapshots and
// changes alternate, so that partitions that are done do not fall behind while the others load.
func (r *relay) serve(ctx context.Context, from []space.Position, send func([]byte) error) error {
	r.clients.Add(1)
	defer r.clients.Add(-1)
	c := relayClient{at: from, lacking: make([]bool, len(from))}
	var message []byte
	for ctx.Err() == nil {
		added := r.added.Changed()
		var more bool
		if message, more = r.read(message[:0], &c); len(message) > 0 {
			if err := send(message); err != nil {
				return err
			}
			if !slices.Contains(c.lacking, true) {
				r.pace(ctx, message)
			}
		}
		switch id := slices.Index(c.lacking, true); {
		case more:
		case id >= 0:
			at, err := r.sendSnapshot(ctx, space.PartitionID(id), send)
			if err != nil {
				return err
			}
			c.at[id], c.lacking[id] = at, false
		default:
			select {
			case <-added:
			case <-ctx.Done():
			}
		}
	}
	return context.Cause(ctx)
}

// read appends the next items for a client, and reports whether there are more.
func (r *relay) read(dst []byte, c *relayClient) (_ []byte, more bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if c.next < r.first || c.replaced != r.replaced {
		c.next, c.replaced = max(c.next, r.first), r.replaced
		for id, base := range r.bases {
			c.lacking[id] = c.lacking[id] || c.at[id].History != base.History || c.at[id].Seq < base.Seq
		}
	}
	for _, record := range r.records[c.next-r.first:] {
		if len(dst) >= messageBytes {
			return dst, true
		}
		c.next++
		if at := &c.at[record.partition]; !c.lacking[record.partition] && at.History == record.at.History && at.Seq < record.at.Seq {
			dst, *at = append(dst, record.item...), record.at
		}
	}
	return dst, false
}

// sendSnapshot sends one partition, and returns its position.
func (r *relay) sendSnapshot(ctx context.Context, id space.PartitionID, send func([]byte) error) (space.Position, error) {
	select {
	case r.snapshots <- struct{}{}:
	case <-ctx.Done():
		return space.Position{}, context.Cause(ctx)
	}
	release := sync.OnceFunc(func() { <-r.snapshots })
	defer release()
	defer time.AfterFunc(snapshotTurn, release).Stop()

	content, last := r.v.snapshot(id)
	if content == nil {
		return space.Position{}, r.v.Err()
	}
	message := appendItem(nil, &Item{Kind: Reset, Partition: id})
	page, size := Item{Kind: Page, Partition: id}, 0
	var err error
	content.Scan(func(e space.Entry) bool {
		page.Entries = append(page.Entries, e)
		if size += len(e.Key) + len(e.Value); size >= messageBytes {
			message = appendItem(message, &page)
			err = send(message)
			message, page.Entries, size = message[:0], page.Entries[:0], 0
		}
		return err == nil
	})
	if err != nil {
		return space.Position{}, err
	}
	return last.Position, send(appendItem(appendItem(message, &page), last))
}

// snapshot returns the entries of a partition, and the item that ends their snapshot. The content is
// nil if the view has ended.
func (v *View) snapshot(id space.PartitionID) (*space.Content, *Item) {
	p := &v.parts[id]
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mirror == nil {
		return nil, nil
	}
	last := &Item{Kind: Ready, Partition: id, Position: p.at}
	if v.eventual != nil {
		last.Watermarks = v.eventual.watermarks(id)
	}
	return p.mirror.Content(), last
}
