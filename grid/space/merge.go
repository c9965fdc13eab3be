package space

import (
	"bytes"
	"fmt"
	"strconv"
	"time"

	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// A partition commits the updates of an eventual space with OpMerge. An update may be proposed any
// number of times, by any leader, and must take effect once. So the same command records the highest
// stamp that the partition has applied for each origin, and updates at or below that watermark are
// skipped. The watermarks are ordinary entries of the space Definition.Origins: they reach stores,
// survive a cold start and move with the partition, always together with the effects.
//
// This requires that the updates of one origin are proposed in the order of their stamps.

const (
	// MaxMerged bounds the updates in one [MergeCommand].
	MaxMerged = 1024
	// maxUpdateAge is the age beyond which an update is journalled instead of applied, because the
	// watermark of its origin may have expired.
	maxUpdateAge = 24 * time.Hour
	originLease  = maxUpdateAge + time.Hour
	// backlogGrace is how long an entry outlives the commit of an old update whose lease is over.
	// The next command may bring the update that renewed it in time. From LevelStrict on that update finds
	// the expired entry, and deadlines are exact, so that a write after one starts a new entry.
	backlogGrace = time.Second
)

// MergeCommand returns the command that commits encoded updates to an eventual space, in order. tag
// is a key's {tag} that belongs to the partition: see [TagOf]. now is the time on the clock that
// the updates were stamped by. They must have passed [Update.Validate].
//
// Deprecated: It is internal to the grid.
func MergeCommand(id ID, tag []byte, now Stamp, updates []byte) Command {
	return system(Op{Code: OpMerge, Space: id, Key: tag, Target: uint64(now), Value: updates})
}

// TagOf returns the shortest decimal {tag}, with its braces, that puts a key into a partition.
func TagOf(p PartitionID, partitions int) []byte {
	var digits [8]byte
	for n := int64(0); ; n++ {
		if tag := strconv.AppendInt(digits[:0], n, 10); PartitionOf(tag, partitions) == p {
			return fmt.Appendf(nil, "{%s}", tag)
		}
	}
}

// MergeResult is the outcome of a [MergeCommand].
//
// Deprecated: It is internal to the grid.
type MergeResult struct {
	// Done is the number of leading updates that are committed now. The others must be proposed again.
	Done int
	// Collisions is the number of entries added to the journal, and Dropped the number of old ones
	// that were removed to make room.
	Collisions, Dropped int
}

// DecodeMergeResult reads the reply to a [MergeCommand]. After an error nothing was committed.
//
// Deprecated: It is internal to the grid.
func DecodeMergeResult(reply []byte) (MergeResult, error) {
	r, err := DecodeReply(reply)
	switch {
	case err != nil:
		return MergeResult{}, err
	case r.Code != OK:
		return MergeResult{}, r.Code.Err()
	case len(r.Results) != 3:
		return MergeResult{}, &CorruptError{What: "reply"}
	}
	return MergeResult{Done: r.Results[0].Count, Collisions: r.Results[1].Count, Dropped: r.Results[2].Count}, nil
}

// Watermark reads an entry of the space d.Origins. It returns the highest stamp of an origin that the
// entry's partition has committed to d, or 0 for a nil value. ok is false if the entry belongs to
// another eventual space.
func (d *Definition) Watermark(key, value []byte) (origin OriginID, stamp Stamp, ok bool) {
	_, name, _ := bytes.Cut(key, []byte("}"))
	digits, ok := bytes.CutPrefix(name, append(strconv.AppendUint(make([]byte, 0, 16), uint64(d.ID), 10), ':'))
	if !ok {
		return 0, 0, false
	}
	id, err := strconv.ParseUint(string(digits), 16, 64)
	return OriginID(id), watermarkIn(value), err == nil
}

func watermarkIn(value []byte) Stamp {
	field, ok := msgp.Field(value, "stamp")
	if !ok {
		return 0
	}
	n, _, _ := msgp.ReadUint(field) // anything else counts as no watermark
	return Stamp(n)
}

// merger is the state of one OpMerge.
type merger struct {
	p              *Partition
	space, origins *entries
	tag            []byte
	now            Stamp
	journal        journalWriter
	marks          []originMark // in the order of their first update
	byOrigin       map[OriginID]int
}

// originMark is the watermark of one origin during an OpMerge.
type originMark struct {
	effect   int // of its entry
	stamp    Stamp
	instance []byte
	raised   bool
}

func (p *Partition) applyMerge(o *Op) Reply {
	sp := p.space(o.Space)
	if sp == nil || sp.def.Mode != Eventual || p.space(sp.def.Origins) == nil || p.space(sp.def.Collisions) == nil {
		return p.reply(CodeNoSpace)
	}
	m := merger{p: p, space: sp, origins: p.space(sp.def.Origins), tag: o.Key, now: Stamp(o.Target), byOrigin: map[OriginID]int{}}
	m.journal = journalWriter{p: p, space: p.space(sp.def.Collisions), tag: o.Key, now: m.now, next: p.seq + 1}
	done := 0
	var u Update
	for rest := o.Value; len(rest) > 0 && done < MaxMerged && !m.journal.full(); done++ {
		var err error
		if rest, err = u.Decode(rest); err != nil {
			return p.reply(CodeInvalid)
		}
		u.beforeDecimals, u.beforeLongDoubles = p.Level() < LevelDecimal, p.Level() < LevelEviction
		if code := m.merge(&u); code != OK {
			return p.reply(code)
		}
	}
	m.writeWatermarks()
	dropped := m.journal.trim()
	p.prep.merging, p.prep.apart = true, true
	for i := range p.prep.effects {
		if x := &p.prep.effects[i]; x.dirty && !x.exists { // the delete of an expired entry installs nothing
			x.space.expired.forget(x.entry.Key)
		}
	}
	p.install()
	r := p.reply(OK)
	r.Results = []Result{{Count: done}, {Count: m.journal.added}, {Count: dropped}}
	return r
}

// merge prepares one update, unless it was committed before.
func (m *merger) merge(u *Update) Code {
	mark, code := m.markOf(u.Origin)
	if code != OK || u.Stamp <= mark.stamp {
		return code
	}
	mark.stamp, mark.instance, mark.raised = u.Stamp, u.Instance, true
	x, _, code := m.p.touch(m.space, u.Op.Key)
	if code != OK {
		return code
	}
	age, merged := time.Duration(m.now-min(u.Stamp, m.now)), Merged{collision: tooLate}
	current := m.entryAt(x, m.p.clock.Add(-age))
	if age <= maxUpdateAge {
		merged = u.Merge(&m.space.def, current, m.p.clock.Add(-age))
	}
	if e := &merged.Entry; m.p.Level() < LevelStrict && age > backlogGrace && e.Deadline != Never && e.Deadline != x.entry.Deadline {
		e.Deadline = max(e.Deadline, m.p.clock.Add(backlogGrace))
	}
	switch {
	case !merged.changed:
	case merged.Exists:
		x.write(merged.Entry.Kind, merged.Entry.Value)
		x.entry.Deadline, x.entry.Stamp = merged.Entry.Deadline, merged.Entry.Stamp
	default:
		x.remove(Deleted)
	}
	if merged.Code != OK || merged.collision != "" {
		m.journal.add(u, current, &merged)
	}
	return OK
}

// entryAt returns the entry that an update of the given time meets, or nil. From LevelStrict on, that time decides
// whether the entry has expired, as it did for the update's writer.
func (m *merger) entryAt(x *effect, written Time) (e *Entry) {
	switch {
	case x.exists:
		e = new(x.entry)
	case !x.dirty:
		e = m.space.expired.get(x.entry.Key)
	}
	if e != nil && e.Deadline != Never && e.Deadline <= written && m.p.Level() >= LevelStrict {
		return nil
	}
	return e
}

// markOf returns the watermark of an origin. It fails if a client has claimed or locked its entry.
func (m *merger) markOf(origin OriginID) (*originMark, Code) {
	if i, ok := m.byOrigin[origin]; ok {
		return &m.marks[i], OK
	}
	key := fmt.Appendf(nil, "%s%d:%016x", m.tag, m.space.def.ID, uint64(origin))
	if m.p.txns.holds(m.origins.def.ID, key) {
		return nil, CodeLocked
	}
	x, n, code := m.p.touch(m.origins, key)
	if code != OK {
		return nil, code
	}
	m.byOrigin[origin] = len(m.marks)
	m.marks = append(m.marks, originMark{effect: n, stamp: watermarkIn(x.entry.Value)})
	return &m.marks[len(m.marks)-1], OK
}

func (m *merger) writeWatermarks() {
	for _, mark := range m.marks {
		if mark.raised {
			x := &m.p.prep.effects[mark.effect]
			x.write(KindFields, encodeFields(
				msgp.FieldEdit{Name: "instance", Value: textOrBytes(mark.instance)},
				msgp.FieldEdit{Name: "stamp", Value: msgp.AppendUint(nil, uint64(mark.stamp))},
			))
			x.entry.Deadline = m.p.clock.Add(originLease)
		}
	}
}
