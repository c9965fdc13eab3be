package hotkey

import (
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
	"github.com/spacegrid/spacegrid/internal/service/pubsub"
)

// writeOverlay holds the uncommitted writes of a batch. Each handler reads through it, so it runs
// speculatively on the results of the handlers before it. Its command checks what it read, so a wrong
// guess aborts at Apply and is retried. A nil overlay reads as empty.
type writeOverlay struct {
	entries map[entryKey]*overlayEntry
	bySpace map[space.ID][]*overlayEntry // in the order of their first write
	// under holds the writes of the batch in flight, or is nil. It is immutable and has no further
	// layer under it.
	under *writeOverlay
	// calls is about how many will write to it, and spare has memory for their next entries.
	calls int
	spare []overlayEntry
	// receivers is used only by the goroutine that runs the handlers: see View.Receivers.
	receivers map[pubsub.Topic]receiverCount
}

// successor returns an empty overlay on top of x's own writes, for the next batch.
func (x *writeOverlay) successor() writeOverlay {
	return writeOverlay{under: &writeOverlay{entries: x.entries, bySpace: x.bySpace}}
}

type entryKey struct {
	space space.ID
	key   string
}

// overlayEntry is an uncommitted write or deletion.
type overlayEntry struct {
	entry       space.Entry // Version is 0: the change has no sequence number yet
	present     bool
	elements    *structure.Structure // of a predicted structure
	writer      *markedRun           // of a predicted entry
	fingerprint []byte               // of the value; nil until a check needs it
}

// maxSpareEntries limits the entries of an overlay that are allocated at once.
const maxSpareEntries = 32

// shortLease is the threshold below which a lease may expire before its batch is applied. A write
// with a shorter lease ends the batch.
const shortLease = time.Second

// get returns the write or deletion of a key by this batch or the one in flight, or nil.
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

// count returns an upper bound on the entries of a space in the overlay.
func (x *writeOverlay) count(id space.ID) int {
	if x == nil {
		return 0
	}
	return len(x.bySpace[id]) + x.under.count(id)
}

// matches reports whether this batch or the one in flight writes an entry of a space that passes a
// filter.
func (x *writeOverlay) matches(id space.ID, f *space.Filter) bool {
	if x.count(id) == 0 {
		return false
	}
	return slices.ContainsFunc(x.bySpace[id], func(at *overlayEntry) bool { return at.matches(f) }) || x.under.matches(id, f)
}

// appendMatches appends the entries of a space that pass a filter after this batch and the one in flight.
func (x *writeOverlay) appendMatches(dst []space.Entry, id space.ID, f *space.Filter) []space.Entry {
	for _, layer := range []*writeOverlay{x.under, x} {
		if layer == nil {
			continue
		}
		for _, at := range layer.bySpace[id] {
			if at.matches(f) && x.get(id, at.entry.Key) == at {
				dst = append(dst, at.entry)
			}
		}
	}
	return dst
}

func (at *overlayEntry) matches(f *space.Filter) bool {
	return at.present && f.Matches(at.entry.Kind, at.entry.Value)
}

// add records the writes of a command. now returns the time on the clock of an operation's partition, and lease
// the default lease of a space. add returns false if the command's result cannot be predicted; no
// further call may run on the overlay then.
func (x *writeOverlay) add(ops []space.Op, now func(space.PartitionID) space.Time, lease func(space.ID) time.Duration) bool {
	told := true
	for i := range ops {
		o := &ops[i]
		var at overlayEntry
		switch o.Code {
		case space.OpCheck, space.OpCheckValue, space.OpCheckMatch, space.OpRead, space.OpReadMatch, space.OpRespond, space.OpPrepare:
			continue
		case space.OpTake:
		case space.OpWrite:
			deadline := space.Never
			asked := o.Lease
			if asked == 0 {
				asked = lease(o.Space)
			}
			if asked > 0 {
				deadline = now(o.Home).Add(asked)
			}
			// A write that keeps the lease is predictable only if it states the remaining time.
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

// slot returns the overlay's entry for a key, creating it if needed.
func (x *writeOverlay) slot(id space.ID, key []byte) *overlayEntry {
	at := x.entries[entryKey{id, string(key)}]
	if at == nil {
		if x.entries == nil {
			x.entries, x.bySpace = make(map[entryKey]*overlayEntry, x.calls), map[space.ID][]*overlayEntry{}
		}
		if len(x.spare) == 0 {
			x.spare = make([]overlayEntry, 1+min(x.calls/4, maxSpareEntries))
		}
		at, x.spare = &x.spare[0], x.spare[1:]
		x.entries[entryKey{id, string(key)}] = at
		x.bySpace[id] = append(x.bySpace[id], at)
	}
	return at
}

// bind rewrites the version checks of a call for the entries that it read from the overlay. An
// uncommitted write has no version yet, so its value is checked by fingerprint instead.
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
		case at.writer != nil:
			*o = space.Op{Code: space.OpCheckValue, Space: o.Space, Key: o.Key, Home: o.Home, Txn: at.writer.command, Value: at.writer.mark[:]}
		default:
			if at.fingerprint == nil {
				at.fingerprint = space.Fingerprint(at.entry.Value)
			}
			*o = space.Op{Code: space.OpCheckValue, Space: o.Space, Key: o.Key, Home: o.Home, Kind: at.entry.Kind, Value: at.fingerprint}
		}
	}
}
