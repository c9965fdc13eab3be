package merge

import (
	"cmp"
	"slices"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/order"
)

const (
	// bufferBytes is what a Merger buffers of all partitions together, and minPartitionBytes the least for one of them.
	// A partition that holds the stream up is read beyond that.
	bufferBytes       = 16 << 20
	minPartitionBytes = 8 << 10

	// ReleasedTerm is the Term in the mark of a released change. Count then numbers the transactions of its batch in
	// the order in which they must be written, and Place.Txn is 0.
	ReleasedTerm = 1 << 62
)

// Merger is the host's buffer of all changelogs. It is used by one goroutine.
type Merger struct {
	queues []queue
	// open has the buffered commits by their identity, and newest the last of them for each key.
	open   map[commitID]*commit
	newest map[entryKey]*commit
	// arrivals counts the commits, and breaks ties between stamps in the order of a changelog.
	arrivals uint64
	// stalled says that the last round has released nothing, and bound is the stamp that it stopped at.
	stalled bool
	bound   order.Stamp
	behind  bool
}

// queue is the buffered part of one changelog.
type queue struct {
	Standing
	epoch   space.Epoch
	through space.Seq // the last change that was read
	clock   space.Time
	items   []*item // in the order of Seq; released ones stay until all before them are
	bytes   int
	passed  uint64 // see Cursor.Passed
	// latest is the running maximum of the stamps, which keeps the order of Seq.
	latest order.Stamp
	// resolved is the highest resolved stamp that was read, and limit what it allows in this round.
	resolved, limit order.Stamp
}

type item struct {
	change    space.Change
	partition space.PartitionID
	place     order.Place
	commit    *commit
}

// commit is the changes of one command, or of one transaction over several partitions.
type commit struct {
	id commitID
	// stamp is the lowest of its parts. In a two-phase commit that is the home's.
	stamp    order.Stamp
	arrival  uint64
	items    []*item
	after    []*commit // earlier writers of its keys
	released bool
}

type commitID struct {
	txn       space.TxnID
	partition space.PartitionID // these two only without txn
	last      space.Seq
}

type entryKey struct {
	space space.ID
	key   string
}

// Section is the share of one partition in a batch.
type Section struct {
	Partition space.PartitionID
	History   space.History
	Epoch     space.Epoch
	// After is the watermark before the batch, and Through the one after it. Clock is the time at about Through.
	After, Through space.Seq
	Clock          space.Time
	// Changes are in the order of Seq, and may lie beyond Through: the last parts of a two-phase commit are
	// released with its first one.
	Changes []space.Change
}

// Sync takes the standing of each partition, by its number. If one is not where the last batch has left it, the buffer
// is discarded.
func (m *Merger) Sync(standings []Standing) {
	same := slices.EqualFunc(m.queues, standings, func(q queue, s Standing) bool { return q.History == s.History && q.Watermark == s.Watermark })
	if !same {
		*m = Merger{queues: make([]queue, len(standings)), open: map[commitID]*commit{}, newest: map[entryKey]*commit{}}
	}
	for i, s := range standings {
		if m.queues[i].Standing = s; !same {
			m.queues[i].through = s.Watermark
		}
	}
}

// Cursors returns the next request to the leaders.
func (m *Merger) Cursors() []Cursor {
	share := max(minPartitionBytes, bufferBytes/max(1, len(m.queues)))
	cursors := make([]Cursor, len(m.queues))
	for i := range m.queues {
		q := &m.queues[i]
		cursors[i] = Cursor{Standing: q.Standing, Passed: q.passed, After: q.through, Room: max(0, share-q.bytes)}
		if q.passed = 0; m.stalled && q.limit == m.bound {
			cursors[i].Room = share
		}
	}
	return cursors
}

// Missing returns a partition that a reply does not offer exactly once, and reports whether there is one. Such a reply
// must not be added.
func (m *Merger) Missing(r *Reply) (space.PartitionID, bool) {
	offered := make([]int, len(m.queues))
	for i := range r.Offers {
		if p := int(r.Offers[i].Partition); p < len(offered) {
			offered[p]++
		}
	}
	at := slices.IndexFunc(offered, func(n int) bool { return n != 1 })
	return space.PartitionID(max(at, 0)), at >= 0 || len(r.Offers) != len(offered)
}

// Add buffers the reply to the last Cursors, and reports whether any changelog was read further.
func (m *Merger) Add(r *Reply) (read bool) {
	m.bound, m.behind = r.Stamp, false
	for i := range r.Offers {
		o := &r.Offers[i]
		q := &m.queues[o.Partition]
		if o.Through > q.through {
			q.through, q.clock, read = o.Through, o.Clock, true
		}
		q.epoch, q.resolved = o.Epoch, order.Max(q.resolved, current(o.Resolved, r.Stamp))
		for j := range o.Changes {
			m.add(q, o.Partition, &o.Changes[j], r.Stamp)
		}
		switch {
		case !o.Complete:
			q.limit, m.behind = q.resolved, true
		case o.Prepared.IsZero():
			q.limit = r.Stamp
		default:
			q.limit = current(o.Prepared, r.Stamp)
		}
		m.bound = order.Min(m.bound, q.limit)
	}
	return read
}

// Behind reports whether the last reply has left changes out for lack of room.
func (m *Merger) Behind() bool { return m.behind }

// Passed reports whether every commit below a stamp has been released.
func (m *Merger) Passed(stamp order.Stamp) bool {
	for _, c := range m.open {
		if c.stamp.Compare(stamp) < 0 {
			return false
		}
	}
	return m.bound.Compare(stamp) >= 0
}

// current returns s, or a stamp before all others if s is of a later term than now. That is so only after group 1 has
// lost its log and begun its terms anew.
func current(s, now order.Stamp) order.Stamp {
	if s.Term > now.Term {
		return order.Stamp{Count: s.Count, Sub: s.Sub}
	}
	return s
}

func (m *Merger) add(q *queue, p space.PartitionID, c *space.Change, now order.Stamp) {
	mark, _ := order.MarkOf(c.Extra)
	q.latest = order.Max(q.latest, current(mark.Stamp, now))
	id := commitID{txn: c.Txn}
	if c.Txn == (space.TxnID{}) {
		id.partition, id.last = p, c.Seq+space.Seq(c.More)
	}
	to := m.open[id]
	if to == nil {
		m.arrivals++
		to = &commit{id: id, stamp: q.latest, arrival: m.arrivals}
		m.open[id] = to
	}
	x := &item{change: *c, partition: p, place: mark.Place, commit: to}
	to.stamp, to.items = order.Min(to.stamp, q.latest), append(to.items, x)
	q.items, q.bytes = append(q.items, x), q.bytes+sizeOf(c)
	if len(c.Key) == 0 {
		return
	}
	key := entryKey{c.Space, string(c.Key)}
	if before := m.newest[key]; before != nil && before != to {
		to.after = append(to.after, before)
	}
	m.newest[key] = to
}

// Release returns the next batch: whole commits in order, until they have maxChanges changes. It has a section for each
// partition whose watermark moves or that has changes in it.
func (m *Merger) Release(maxChanges int) (sections []Section) {
	var due []*commit
	for _, c := range m.open {
		if c.stamp.Compare(m.bound) < 0 {
			due = append(due, c)
		}
	}
	slices.SortFunc(due, func(a, b *commit) int { return cmp.Or(a.stamp.Compare(b.stamp), cmp.Compare(a.arrival, b.arrival)) })
	b := batch{changes: make([][]space.Change, len(m.queues))}
	for _, c := range due {
		if b.count >= maxChanges {
			break
		}
		m.release(c, &b)
	}
	m.stalled = len(due) == 0
	for i := range m.queues {
		s := m.queues[i].advance()
		if s.Partition, s.Changes = space.PartitionID(i), b.changes[i]; s.Through > s.After || len(s.Changes) > 0 {
			slices.SortFunc(s.Changes, func(a, b space.Change) int { return cmp.Compare(a.Seq, b.Seq) })
			sections = append(sections, s)
		}
	}
	return sections
}

// batch collects released changes.
type batch struct {
	changes [][]space.Change // by partition
	count   int
	txns    uint64
	marks   []byte // backs the numbered fields of the changes
}

// release adds a commit to a batch. Earlier writers of its keys come first, which stamps alone do not ensure for changes
// that had none.
func (m *Merger) release(c *commit, b *batch) {
	if c.released {
		return
	}
	c.released = true
	delete(m.open, c.id)
	for _, before := range c.after {
		m.release(before, b)
	}
	first := b.txns
	for _, x := range c.items {
		if key := (entryKey{x.change.Space, string(x.change.Key)}); m.newest[key] == c {
			delete(m.newest, key)
		}
		if x.change.Space == 0 {
			continue
		}
		mark := order.Mark{Stamp: order.Stamp{Term: ReleasedTerm, Count: first + uint64(x.place.Txn)}, Place: x.place}
		mark.Place.Txn = 0
		start := len(b.marks)
		b.marks = mark.AppendField(b.marks)
		if order.IsInsert(x.change.Extra) {
			b.marks = order.AppendInsert(b.marks)
		}
		b.marks = append(b.marks, order.DefaultedField(x.change.Extra)...)
		change := x.change
		change.More, change.Extra = 0, slices.Clip(b.marks[start:])
		b.changes[x.partition] = append(b.changes[x.partition], change)
		b.count, b.txns = b.count+1, max(b.txns, mark.Stamp.Count+1)
	}
	c.items, c.after = nil, nil
}

// advance moves the watermark up to the first change that has not been released.
func (q *queue) advance() Section {
	s := Section{History: q.History, Epoch: q.epoch, After: q.Watermark, Through: q.through, Clock: q.clock}
	n := 0
	for ; n < len(q.items) && q.items[n].commit.released; n++ {
		if q.bytes -= sizeOf(&q.items[n].change); q.items[n].change.Space != 0 {
			q.passed++
		}
	}
	if q.items = slices.Delete(q.items, 0, n); len(q.items) > 0 {
		s.Through, s.Clock = q.items[0].change.Seq-1, q.items[0].change.At
	}
	q.Watermark = s.Through
	return s
}
