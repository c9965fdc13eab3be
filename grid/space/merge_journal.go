package space

import (
	"fmt"
	"slices"
	"unicode/utf8"

	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// The journal of an eventual space keeps the newest entries of each partition, up to both limits.
const (
	maxJournalEntries = 1024
	maxJournalBytes   = 8 << 20
)

// collisionReason says why a write is in the journal. The words are stored there.
type collisionReason string

const (
	overwroteOlder collisionReason = "overwritten" // the entry's value lost against a write with a higher stamp
	lostToNewer    collisionReason = "outdated"    // the write lost against an entry with a higher stamp
	lostToRemoval  collisionReason = "removed"     // the entry that the writer saw was deleted, or has expired
	cannotApply    collisionReason = "unfit"       // the write does not fit the entry: see Merged.Code
	tooLate        collisionReason = "late"        // see maxUpdateAge
)

// journalWriter prepares the journal entries of one OpMerge.
type journalWriter struct {
	p     *Partition
	space *entries
	tag   []byte
	now   Stamp
	// next numbers the keys. It starts at the partition's seq, which each entry advances, so no key
	// is used twice.
	next         Seq
	added, bytes int
}

// full reports whether the command should end, because more entries could displace its own.
func (j *journalWriter) full() bool { return j.bytes >= maxJournalBytes/2 }

// add records the loser of a collision, or an update that was not applied. before is the entry that
// the update met, or nil.
func (j *journalWriter) add(u *Update, before *Entry, m *Merged) {
	fields := []msgp.FieldEdit{
		{Name: "key", Value: textOrBytes(u.Op.Key)},
		{Name: "instance", Value: textOrBytes(u.Instance)},
		{Name: "at", Value: msgp.AppendTime(nil, j.now.Time())},
	}
	reason, lost, lostAt, kept := m.collision, u.Op, u.Stamp, before
	switch {
	case m.Code != OK:
		reason = cannotApply
		fields = append(fields, msgp.FieldEdit{Name: "error", Value: msgp.AppendString(nil, m.Code.String())})
	case reason == lostToNewer:
		lost.Mutations = slices.DeleteFunc(slices.Clone(lost.Mutations), func(m Mutation) bool { return !overwrites(m) })
	case reason == overwroteOlder:
		lost = Op{Code: OpWrite, Space: u.Op.Space, Key: u.Op.Key, Kind: before.Kind, Value: before.Value}
		lostAt, kept = before.Stamp, nil
		if m.Exists {
			kept = &m.Entry
		}
	}
	fields = append(fields, msgp.FieldEdit{Name: "reason", Value: msgp.AppendString(nil, reason)})
	fields = appendStamp(appendLost(fields, &lost, u.level()), "lost_at", lostAt)
	if kept != nil {
		fields = appendStamp(appendValue(fields, "kept", kept.Kind, kept.Value), "kept_at", kept.Stamp)
	}
	x := j.newEntry()
	x.write(KindFields, encodeFields(append(fields, msgp.FieldEdit{Name: "id", Value: msgp.AppendString(nil, x.entry.Key)})...))
	x.entry.Deadline, _ = j.space.def.leaseEnd(0, j.p.clock)
	j.added++
	j.bytes += len(x.entry.Value)
}

// appendLost describes an operation that lost: its name, the value that it would have written and,
// unless that value says it all, the encoded command.
func appendLost(fields []msgp.FieldEdit, o *Op, level Level) []msgp.FieldEdit {
	name := "write"
	switch o.Code {
	case OpWrite:
		had := len(fields)
		if fields = appendValue(fields, "lost", o.Kind, o.Value); len(fields) > had && o.Lease == 0 {
			return append(fields, msgp.FieldEdit{Name: "op", Value: msgp.AppendString(nil, name)})
		}
	case OpChange:
		name = "change"
		var scratch prepared
		if value, _, code := scratch.mutate(level, o.Kind, emptyValue(o.Kind), o.Mutations); code == OK && len(value) <= MaxEventualBytes {
			fields = appendValue(fields, "lost", o.Kind, value)
		}
	case OpTake:
		name = "delete"
	default:
		name = "renew"
	}
	command := Command{Ops: []Op{*o}}
	return append(fields,
		msgp.FieldEdit{Name: "op", Value: msgp.AppendString(nil, name)},
		msgp.FieldEdit{Name: "command", Value: msgp.AppendBytes(nil, command.Append(nil))},
	)
}

// appendValue adds a value as a field, unless it is nested too deeply to be one.
func appendValue(fields []msgp.FieldEdit, name string, kind Kind, value []byte) []msgp.FieldEdit {
	switch {
	case kind == KindBytes:
		value = textOrBytes(value)
	case msgp.CheckIn(value, 1) != nil:
		return fields
	}
	return append(fields, msgp.FieldEdit{Name: name, Value: value})
}

func appendStamp(fields []msgp.FieldEdit, name string, s Stamp) []msgp.FieldEdit {
	if s == 0 {
		return fields
	}
	return append(fields, msgp.FieldEdit{Name: name, Value: msgp.AppendTime(nil, s.Time())})
}

// newEntry returns the effect for the next key that is free.
func (j *journalWriter) newEntry() *effect {
	for {
		key := fmt.Appendf(nil, "%s%d", j.tag, j.next)
		j.next++
		if x, _, code := j.p.touch(j.space, key); code == OK && !x.exists && !j.p.txns.holds(j.space.def.ID, key) {
			return x
		}
	}
}

// trim removes the oldest entries that exceed the limits, and returns their number. Entries that a
// job has claimed or a transaction has locked stay.
func (j *journalWriter) trim() int {
	if j.added == 0 {
		return 0
	}
	var oldest [][]byte
	entries, bytes := j.space.table.Len()+j.added, j.space.table.Bytes().Live+j.bytes
	for r := range j.space.visible(0) {
		if entries <= maxJournalEntries && bytes <= maxJournalBytes {
			break
		}
		if !isHidden(r) && !j.p.txns.holds(j.space.def.ID, r.Key()) {
			oldest, entries, bytes = append(oldest, r.Key()), entries-1, bytes-r.Size()
		}
	}
	dropped := 0
	for _, key := range oldest {
		if x, _, code := j.p.touch(j.space, key); code == OK && x.exists {
			x.remove(Cleared)
			dropped++
		}
	}
	return dropped
}

// textOrBytes encodes b as a string if it is valid UTF-8, and as bytes otherwise.
func textOrBytes(b []byte) []byte {
	if utf8.Valid(b) {
		return msgp.AppendString(nil, b)
	}
	return msgp.AppendBytes(nil, b)
}

// encodeFields returns the canonical map of fields whose values are canonical and fit together.
func encodeFields(fields ...msgp.FieldEdit) []byte {
	value, _, err := msgp.EditFields(nil, emptyValue(KindFields), fields)
	if err != nil {
		panic("space: fields that the partition made do not encode: " + err.Error())
	}
	return value
}
