package rdb

import (
	"cmp"
	"encoding/binary"
	"math"
	"slices"
	"strconv"

	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
)

// A stream is a series of nodes, its state, and its consumer groups. A node is a base ID and a listpack:
//
//	live entries, deleted entries, number of shared names, the names, 0
//	for each entry: flags, its ID less the base, then values for the shared names or a count and pairs, and its number of items

const (
	entryDeleted     = 1
	entrySharesNames = 2

	streamIDBytes = 16
	// maxNameBytes is the limit of package structure for the name of a group or a consumer.
	maxNameBytes = 1024
	// maxEntryFields is more than fit into an element, where a name and a value take two bytes at least.
	maxEntryFields = structure.MaxElementBytes / 2
)

// streamRange has the IDs of the first and the last entry that have been read. No entry has the zero ID.
type streamRange struct{ first, last structure.StreamID }

func (d *decoder) stream(t valueType) (state structure.StreamState) {
	var ids streamRange
	for range d.times {
		base, size := d.text(streamIDBytes)
		if d.err != nil || size != streamIDBytes {
			d.damagedf("the ID of a stream's node has %d bytes", size)
			break
		}
		for range d.unpack(listpack) {
			state.Len += d.streamNode(structure.StreamID{Ms: binary.BigEndian.Uint64(base), Seq: binary.BigEndian.Uint64(base[8:])}, &ids)
			if d.wanted() && d.items.more() {
				d.damagedf("a stream's node has more entries than it declares")
			}
		}
	}
	length := d.length()
	state.Last, state.Added = d.streamID(), state.Len
	if t != typeStream1 {
		d.streamID() // that of the first entry
		state.MaxDeleted, state.Added = d.streamID(), d.count()
	}
	if d.wanted() && (length != uint64(state.Len) || ids.last.Compare(state.Last) > 0) {
		d.refusef("it is a stream whose length or last ID does not agree with its entries; copy those to a new key")
	}
	groups := map[string]bool{}
	for range d.times {
		d.group(t, d.name(groups), &state, ids.first)
	}
	if t >= typeStream4 {
		d.skipProducers()
	}
	return state
}

// skipProducers skips what a stream keeps for XADD IDMP: two settings, the recent IDs of each producer, and two counters.
func (d *decoder) skipProducers() {
	_, _ = d.length(), d.length()
	for range d.times {
		d.skipText()
		for range d.times {
			d.skipText()
			d.streamID()
		}
	}
	_, _ = d.length(), d.length()
}

// streamNode reads the items of a node, and returns the number of its entries. It extends ids by them.
func (d *decoder) streamNode(base structure.StreamID, ids *streamRange) (live int) {
	declared, deleted := d.number(), d.number()
	var names [][]byte
	for n := d.fieldCount(); n > 0 && d.wanted(); n-- {
		names = append(names, d.item())
	}
	d.item()
	for left := declared + deleted; left > 0 && d.wanted(); left-- {
		flags := d.number()
		id := structure.StreamID{Ms: base.Ms + uint64(d.number()), Seq: base.Seq + uint64(d.number())}
		value := d.entryValue(flags, names)
		if d.item(); flags&entryDeleted != 0 || !d.wanted() {
			continue
		}
		if id.Compare(ids.last) <= 0 {
			d.damagedf("the entries of a stream are out of order")
		}
		d.emit(structure.Element{ID: id.Element(), Value: value})
		ids.first, ids.last, live = cmp.Or(ids.first, id), id, live+1
	}
	if d.wanted() && int64(live) != declared {
		d.damagedf("a stream's node has %d entries and declares %d", live, declared)
	}
	return live
}

// entryValue reads the fields of an entry into a msgpack array. It skips those of a deleted one, which may be of any size.
func (d *decoder) entryValue(flags int64, shared [][]byte) []byte {
	n := len(shared)
	if flags&entrySharesNames == 0 {
		n = d.fieldCount()
	}
	if n == 0 && d.wanted() {
		d.damagedf("a stream's entry has no fields")
	}
	value := msgp.AppendArrayHeader(nil, 2*n)
	for i := 0; i < n && d.wanted(); i++ {
		var name []byte
		if flags&entrySharesNames == 0 {
			name = d.item()
		} else {
			name = shared[i]
		}
		if text := d.item(); flags&entryDeleted == 0 {
			if d.fits(uint64(len(value) + len(name) + len(text))); d.wanted() {
				value = AppendField(AppendField(value, name), text)
			}
		}
	}
	return value
}

func (d *decoder) number() int64 {
	n, err := strconv.ParseInt(string(d.item()), 10, 64)
	if err != nil && d.wanted() {
		d.damagedf("a stream's node has text in place of a number")
	}
	return n
}

func (d *decoder) fieldCount() int {
	switch n := d.number(); {
	case n < 0:
		d.damagedf("a stream's entry has %d fields", n)
	case n > maxEntryFields:
		d.refusef("it has an entry of %d fields, which exceeds the limit of %d bytes", n, structure.MaxElementBytes)
	default:
		return int(n)
	}
	return 0
}

func (d *decoder) count() int {
	n := d.length()
	if n > math.MaxInt {
		d.damagedf("a stream has the count %d", n)
	}
	return int(n)
}

func (d *decoder) streamID() structure.StreamID {
	return structure.StreamID{Ms: d.length(), Seq: d.length()}
}

func (d *decoder) rawStreamID() structure.StreamID {
	return structure.StreamID{Ms: d.bigEndian(8), Seq: d.bigEndian(8)}
}

// name reads the name of a group or a consumer, which must not be among those seen.
func (d *decoder) name(seen map[string]bool) []byte {
	name, size := d.text(maxNameBytes)
	switch {
	case size > maxNameBytes:
		d.refusef("it has a group or consumer with a name of %d bytes, and the limit is %d", size, maxNameBytes)
	case !d.wanted():
	case seen[string(name)]:
		d.damagedf("a stream has the group or consumer %.64q twice", name)
	default:
		seen[string(name)] = true
	}
	return name
}

// delivery is a pending entry whose consumer is not known yet, because the consumers follow all of them.
type delivery struct {
	id    structure.StreamID
	at    int64
	count int
	owned bool
}

// entriesRead returns how many entries a group has read if it stands at an ID, or -1 if that is unknown. Redis 6 does not
// store it. Like Redis 7, this takes the entries that are left for all that were ever added.
func entriesRead(at structure.StreamID, s *structure.StreamState, first structure.StreamID) int {
	switch {
	case s.Len == 0, at == s.Last:
		return s.Len
	case at.Compare(first) < 0:
		return 0
	case at == first:
		return 1
	}
	return -1
}

func (d *decoder) group(t valueType, name []byte, s *structure.StreamState, first structure.StreamID) {
	g := structure.GroupInfo{Name: name, Last: d.streamID()}
	if t == typeStream1 {
		g.Read = entriesRead(g.Last, s, first)
	} else {
		g.Read = max(int(d.length()), -1)
	}
	d.emit(g.Element())
	var pending []delivery
	for range d.times {
		if p := (delivery{id: d.rawStreamID(), at: int64(d.littleEndian(8)), count: d.count()}); d.wanted() {
			pending = append(pending, p)
		}
	}
	slices.SortFunc(pending, func(a, b delivery) int { return a.id.Compare(b.id) })
	consumers := map[string]bool{}
	for range d.times {
		u := structure.ConsumerInfo{Group: name, Name: d.name(consumers), Seen: int64(d.littleEndian(8))}
		if t >= typeStream3 {
			d.skip(8) // its last successful read
		}
		for range d.times {
			d.deliver(&u, pending, d.rawStreamID())
		}
		d.emit(u.Element())
	}
	if t >= typeStream5 {
		for range d.times {
			d.refusef("its group %.64q has the entry %s, which XNACK has left without a consumer; claim it with XAUTOCLAIM", name, d.rawStreamID())
		}
	}
	if d.wanted() && slices.ContainsFunc(pending, func(p delivery) bool { return !p.owned }) {
		d.damagedf("a pending entry has no consumer")
	}
}

// deliver gives a pending entry to its consumer.
func (d *decoder) deliver(u *structure.ConsumerInfo, pending []delivery, id structure.StreamID) {
	i, found := slices.BinarySearchFunc(pending, id, func(p delivery, id structure.StreamID) int { return p.id.Compare(id) })
	switch {
	case !d.wanted():
	case !found || pending[i].owned:
		d.damagedf("a consumer has the entry %s, which is not pending for it", id)
	default:
		pending[i].owned, u.Pending = true, u.Pending+1
		p := structure.PendingInfo{Group: u.Group, Consumer: u.Name, ID: id, Delivered: pending[i].at, Deliveries: pending[i].count}
		d.emit(p.Element())
	}
}
