package pending

import (
	"cmp"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
)

// MaxAhead is how far a stamp may be ahead of the receiver's clock. Beyond that, one wrong clock
// would move all others, and its writes would win every collision.
const MaxAhead = 5 * time.Second

// writeOverhead estimates the bytes that a write takes beside its body, in the log and the overlay.
const writeOverhead = 192

// LinkID identifies one link at both of its ends. 0 is no link.
type LinkID uint64

// Write is one pending write.
type Write struct {
	Origin    space.OriginID
	Stamp     space.Stamp
	Partition space.PartitionID
	Key, Body []byte // Body is the encoded space.Update
	From      LinkID // 0 if it was made or restored in this process

	index     uint64      // position in the log, from 1
	taken     space.Stamp // when it was added
	committed bool
}

// Committed reports whether the log has dropped the write as committed.
func (w *Write) Committed() bool { return w.committed }

// Watermark says that a partition has committed the writes of an origin up to a stamp. A stamp of 0
// says that the partition has forgotten the origin.
type Watermark struct {
	Origin space.OriginID
	Stamp  space.Stamp
}

// Vector is a version vector: the highest stamp that a process has of each origin.
type Vector map[space.OriginID]space.Stamp

// Log is the pending writes of one space in one process. It is also the send queue of every link,
// each of which keeps only a [Cursor].
type Log struct {
	writes     []*Write // by index; committed ones are removed in batches
	partitions []partitionLog
	origins    map[space.OriginID]originCount // of those with pending writes

	last    uint64      // index of the newest write
	highest space.Stamp // the logical part of the hybrid clock
	pending int
	bytes   int64
}

type partitionLog struct {
	writes     []*Write // pending ones, by index
	watermarks Vector
}

type originCount struct {
	highest space.Stamp
	pending int
}

// NewLog returns an empty log for a grid with so many partitions.
func NewLog(partitions int) *Log {
	return &Log{partitions: make([]partitionLog, partitions), origins: map[space.OriginID]originCount{}}
}

// Len returns the number of pending writes.
func (l *Log) Len() int { return l.pending }

// Bytes estimates the memory that the pending writes take.
func (l *Log) Bytes() int64 { return l.bytes }

// Age returns how long the oldest write has been in the log, or 0 if there is none.
func (l *Log) Age(now space.Stamp) time.Duration {
	if len(l.writes) == 0 {
		return 0
	}
	return time.Duration(now - min(now, l.writes[0].taken))
}

// NextStamp returns the stamp for a new write: now, or just above the highest stamp seen so far.
func (l *Log) NextStamp(now space.Stamp) space.Stamp { return max(now, l.highest+1) }

// TooNew reports whether a stamp is more than MaxAhead in the future. A link must stop at such a
// write and offer it again later, because skipping it would break the order.
func TooNew(stamp, now space.Stamp) bool { return stamp > now+space.Stamp(MaxAhead) }

// Add appends a write, unless the log has it already or it is committed. It reports whether it did.
func (l *Log) Add(w *Write, now space.Stamp) bool {
	p, origin := &l.partitions[w.Partition], l.origins[w.Origin]
	l.highest = max(l.highest, w.Stamp)
	if w.Stamp <= origin.highest || w.Stamp <= p.watermarks[w.Origin] {
		return false
	}
	l.last++
	w.index, w.taken = l.last, now
	l.writes, p.writes = append(l.writes, w), append(p.writes, w)
	l.origins[w.Origin] = originCount{w.Stamp, origin.pending + 1}
	l.pending++
	l.bytes += int64(len(w.Body)) + writeOverhead
	return true
}

// Commit updates the watermarks of a partition, and removes and appends to dst the writes that they
// cover. With replace, the watermarks are those of a snapshot, and earlier ones are forgotten.
func (l *Log) Commit(dst []*Write, id space.PartitionID, watermarks []Watermark, replace bool) []*Write {
	p := &l.partitions[id]
	if replace || p.watermarks == nil {
		p.watermarks = Vector{}
	}
	for _, m := range watermarks {
		if p.watermarks[m.Origin] = m.Stamp; m.Stamp == 0 {
			delete(p.watermarks, m.Origin)
		}
	}
	p.writes = slices.DeleteFunc(p.writes, func(w *Write) bool {
		if w.Stamp <= p.watermarks[w.Origin] {
			l.drop(w)
			dst = append(dst, w)
		}
		return w.committed
	})
	for len(l.writes) > 0 && l.writes[0].committed {
		l.writes[0], l.writes = nil, l.writes[1:]
	}
	if len(l.writes) > 2*l.pending {
		l.writes = slices.DeleteFunc(l.writes, (*Write).Committed)
	}
	return dst
}

// drop forgets an origin with its last pending write. From then on the watermarks recognize its writes.
func (l *Log) drop(w *Write) {
	w.committed = true
	l.pending--
	l.bytes -= int64(len(w.Body)) + writeOverhead
	origin := l.origins[w.Origin]
	if origin.pending--; origin.pending == 0 {
		delete(l.origins, w.Origin)
	} else {
		l.origins[w.Origin] = origin
	}
}

// Watermarks returns the watermarks of a partition, in no particular order.
func (l *Log) Watermarks(id space.PartitionID) (all []Watermark) {
	for origin, stamp := range l.partitions[id].watermarks {
		all = append(all, Watermark{origin, stamp})
	}
	return all
}

// Vector returns what the log has, for a link that opens.
func (l *Log) Vector() Vector {
	v := make(Vector, len(l.origins))
	for id, origin := range l.origins {
		v[id] = origin.highest
	}
	return v
}

// Cursor is how far one link has sent the log. The zero value sends all of it.
type Cursor struct {
	Link LinkID // writes that came over this link are not sent back
	Has  Vector // what the receiver had when the link opened

	after uint64
}

// Covers reports whether the cursor has passed a write of its log.
func (c *Cursor) Covers(w *Write) bool { return w.index <= c.after }

// Send appends to dst the bodies of the next writes that the receiver lacks, up to about maxBytes,
// and advances the cursor. It appends nothing if the receiver has all.
func (l *Log) Send(dst []byte, c *Cursor, maxBytes int) []byte {
	end := len(dst) + maxBytes
	for _, w := range after(l.writes, c.after) {
		if len(dst) >= end {
			break
		}
		if c.after = w.index; !w.committed && (w.From == 0 || w.From != c.Link) && w.Stamp > c.Has[w.Origin] {
			dst = append(dst, w.Body...)
		}
	}
	return dst
}

// Passed reports whether every write that the cursor has passed is committed.
func (l *Log) Passed(c *Cursor) bool { return len(l.writes) == 0 || l.writes[0].index > c.after }

// Batch is writes of one partition that a leader proposes in one command.
type Batch struct {
	Updates []byte // their bodies, in log order
	indexes []uint64
}

// Position returns the position behind the first done writes of the batch, for the next call of
// [Log.Propose]. done must be at least 1.
func (b *Batch) Position(done int) uint64 { return b.indexes[min(done, len(b.indexes))-1] }

// Pending reports whether a partition has pending writes.
func (l *Log) Pending(id space.PartitionID) bool { return len(l.partitions[id].writes) > 0 }

// Propose returns the next writes of a partition behind a position, up to about maxBytes. Position 0
// is the start. A leader may advance its position only past writes that it knows to be committed:
// a later write would raise the watermark over them.
func (l *Log) Propose(id space.PartitionID, position uint64, maxBytes int) (b Batch) {
	for _, w := range after(l.partitions[id].writes, position) {
		if len(b.Updates) >= maxBytes || len(b.indexes) == space.MaxMerged {
			break
		}
		b.Updates, b.indexes = append(b.Updates, w.Body...), append(b.indexes, w.index)
	}
	return b
}

// after returns the writes above an index.
func after(writes []*Write, index uint64) []*Write {
	i, _ := slices.BinarySearchFunc(writes, index+1, func(w *Write, index uint64) int { return cmp.Compare(w.index, index) })
	return writes[i:]
}
