package hotkey

import (
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
)

// writeOverlay are the entries that the calls of a row leave behind them, in the order in which
// they are proposed, over the partition as it is. Nil are none.
type writeOverlay struct {
	entries map[entryKey]*overlayEntry
	counts  map[space.ID]int // of entries
	// under is what the row ahead leaves, which is not applied yet; nil: there is none. It does
	// not change any more, and has nothing under it.
	under *writeOverlay
}

// successor returns leavings that begin with what x has itself.
func (x *writeOverlay) successor() writeOverlay {
	return writeOverlay{
		entries: make(map[entryKey]*overlayEntry, len(x.entries)), counts: map[space.ID]int{},
		under: &writeOverlay{entries: x.entries, counts: x.counts},
	}
}

type entryKey struct {
	space space.ID
	key   string
}

// overlayEntry is an entry that was written or deleted.
type overlayEntry struct {
	entry       space.Entry // its Version is 0: the change that makes it has no number yet
	present     bool
	fingerprint []byte // of the content; nil: nobody has relied on it
}

// shortLease is a lease that may end before a row is applied: over an entry that has one
// nobody is run.
const shortLease = time.Second

// get returns an entry if the row, or the one ahead, has written or deleted it.
func (x *writeOverlay) get(id space.ID, key []byte) *overlayEntry {
	if x == nil {
		return nil
	}
	if at := x.entries[entryKey{id, string(key)}]; at != nil {
		return at
	}
	return x.under.get(id, key)
}

func (x *writeOverlay) has(id space.ID, key []byte) bool { return x.get(id, key) != nil }

// count returns how many entries of a space get knows of, at most.
func (x *writeOverlay) count(id space.ID) int {
	if x == nil {
		return 0
	}
	return x.counts[id] + x.under.count(id)
}

// matches reports whether the row, or the one ahead, leaves an entry in a space that passes a filter.
func (x *writeOverlay) matches(id space.ID, f *space.Filter) bool {
	if x.count(id) == 0 {
		return false
	}
	for where, at := range x.entries {
		if where.space == id && at.matches(f) {
			return true
		}
	}
	return x.under.matches(id, f)
}

func (at *overlayEntry) matches(f *space.Filter) bool {
	return at.present && f.Matches(at.entry.Kind, at.entry.Value)
}

// add puts what a command leaves over what is there. now is the time on the partition's
// clock, lease what a space grants unless a write says otherwise. It returns false if nobody
// can be run over the command, because it cannot be told what it leaves.
func (x *writeOverlay) add(ops []space.Op, now space.Time, lease func(space.ID) time.Duration) bool {
	told := true
	for i := range ops {
		o := &ops[i]
		var at overlayEntry
		switch o.Code {
		case space.OpCheck, space.OpCheckValue, space.OpCheckMatch, space.OpRead, space.OpReadMatch, space.OpRespond:
			continue
		case space.OpTake:
		case space.OpWrite:
			deadline := space.Never
			asked := o.Lease
			if asked == 0 {
				asked = lease(o.Space)
			}
			if asked > 0 {
				deadline = now.Add(asked)
			}
			// A write that keeps the lease may say what is left of it.
			told = told && (o.Flags&space.FlagKeepLease == 0 || o.Lease != 0) && (asked <= 0 || asked >= shortLease)
			at.entry = space.Entry{Key: o.Key, Value: o.Value, Kind: o.Kind, Deadline: deadline}
			at.present = true
		default:
			told = false
			continue
		}
		*x.slot(o.Space, o.Key) = at
	}
	return told
}

// slot returns where x keeps an entry.
func (x *writeOverlay) slot(id space.ID, key []byte) *overlayEntry {
	at := x.entries[entryKey{id, string(key)}]
	if at == nil {
		if x.entries == nil {
			x.entries, x.counts = map[entryKey]*overlayEntry{}, map[space.ID]int{}
		}
		at = &overlayEntry{}
		x.entries[entryKey{id, string(key)}] = at
		x.counts[id]++
	}
	return at
}

// bind makes the checks of a call that was run over x ask for what x has: content has no
// version before it is applied.
func (x *writeOverlay) bind(ops []space.Op) {
	for i := range ops {
		o := &ops[i]
		if o.Code != space.OpCheck {
			continue
		}
		at := x.get(o.Space, o.Key)
		switch {
		case at == nil:
		case !at.present:
			o.Match = 0
		default:
			if at.fingerprint == nil {
				at.fingerprint = space.Fingerprint(at.entry.Value)
			}
			*o = space.Op{Code: space.OpCheckValue, Space: o.Space, Key: o.Key, Kind: at.entry.Kind, Value: at.fingerprint}
		}
	}
}
