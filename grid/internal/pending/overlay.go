package pending

import (
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
)

// Overlay shows the pending writes of one partition on top of its committed entries. It merges the
// writes of a key in log order, as a leader with the same log would.
//
// Merging is lazy: a key is brought up to date when it is read, so a process pays little for writes
// that it only passes on. The zero value is empty.
type Overlay struct {
	keys map[string]*overlayKey
}

// overlayKey is the pending writes of one key, and the result of merging the first of them.
type overlayKey struct {
	writes []*Write
	merged int // 0: entry is not valid
	entry  space.Entry
	exists bool
	offset time.Duration // with which the deadlines were computed
	stale  bool          // writes has committed ones
	// expired is the committed entry, if that has expired while writes were pending.
	expired *space.Entry
}

// Len returns the number of keys with pending writes.
func (o *Overlay) Len() int { return len(o.keys) }

// Has reports whether a key has pending writes.
func (o *Overlay) Has(key []byte) bool { return len(o.keys) > 0 && o.keys[string(key)] != nil }

// Keys yields the keys with pending writes, in no particular order.
func (o *Overlay) Keys() iter.Seq[string] { return maps.Keys(o.keys) }

// Add adds a write that the log has accepted.
func (o *Overlay) Add(w *Write) {
	k := o.keys[string(w.Key)]
	if k == nil {
		if o.keys == nil {
			o.keys = map[string]*overlayKey{}
		}
		k = &overlayKey{}
		o.keys[string(w.Key)] = k
	}
	k.writes = append(k.writes, w)
}

// Remove removes the writes that the log has dropped as committed.
func (o *Overlay) Remove(committed []*Write) {
	var changed []*overlayKey
	for _, w := range committed {
		switch k := o.keys[string(w.Key)]; {
		case len(k.writes) == 1:
			delete(o.keys, string(w.Key))
		case !k.stale:
			k.stale, changed = true, append(changed, k)
		}
	}
	for _, k := range changed {
		key := k.writes[0].Key
		if k.writes, k.merged, k.stale = slices.DeleteFunc(k.writes, (*Write).Committed), 0, false; len(k.writes) == 0 {
			delete(o.keys, string(key))
		}
	}
}

// Invalidate notes that the committed entry under a key has changed.
func (o *Overlay) Invalidate(key []byte) {
	if k := o.keys[string(key)]; k != nil {
		k.merged, k.expired = 0, nil
	}
}

// KeepExpired must follow Invalidate if the change is an expiry, before the entry leaves committed. Pending writes
// from before the deadline still apply to the entry, as they will in the partition.
func (o *Overlay) KeepExpired(committed *space.Mirror, key []byte) {
	if k := o.keys[string(key)]; k != nil {
		if e, ok := committed.Get(key); ok {
			k.expired = &e
		}
	}
}

// InvalidateAll notes that the committed entries have been replaced.
func (o *Overlay) InvalidateAll() {
	for _, k := range o.keys {
		k.merged, k.expired = 0, nil
	}
}

// Get returns the entry under a key with its pending writes, whose version is 0 if they changed it.
// offset is the partition's clock minus the clock of the stamps. The caller checks the entry's deadline.
func (o *Overlay) Get(def *space.Definition, committed *space.Mirror, key []byte, offset time.Duration) (space.Entry, bool) {
	k := o.keys[string(key)]
	if k == nil {
		return committed.Get(key)
	}
	// The offset is an estimate that jitters. Only a jump is worth merging again.
	if k.merged == 0 || (k.offset-offset).Abs() > time.Second {
		if k.entry, k.exists = committed.Get(key); k.expired != nil {
			k.entry, k.exists = *k.expired, true
		}
		k.merged, k.offset = 0, offset
	}
	var u space.Update
	for _, w := range k.writes[k.merged:] {
		if _, err := u.Decode(w.Body); err != nil {
			panic("pending: a write in the log does not decode")
		}
		now := space.Time(w.Stamp).Add(k.offset)
		var current *space.Entry
		if k.exists && (k.entry.Deadline == space.Never || k.entry.Deadline > now) {
			current = &k.entry
		}
		m := u.Merge(def, current, now)
		k.entry, k.exists = m.Entry, m.Exists
	}
	k.merged = len(k.writes)
	return k.entry, k.exists
}
