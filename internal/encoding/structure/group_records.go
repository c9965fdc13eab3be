package structure

import (
	"bytes"
	"encoding/binary"
)

// maxNameBytes bounds the name of a group or a consumer, which every pending entry repeats.
const maxNameBytes = 1024

// parseCost is how many comparisons of list items take as long as reading one pending entry.
const parseCost = 16

// GroupInfo is a consumer group of a stream.
type GroupInfo struct {
	Name []byte
	Last StreamID // the last entry delivered
	Read int      // the entries read since the stream began; -1 if that is unknown
}

// ConsumerInfo is a consumer of a group.
type ConsumerInfo struct {
	Group, Name []byte
	Seen        int64 // its last request, in milliseconds since 1970
	Pending     int
}

// PendingInfo is an entry that was delivered to a consumer, and is not acknowledged yet.
type PendingInfo struct {
	Group, Consumer []byte
	ID              StreamID
	Delivered       int64 // the last delivery, in milliseconds since 1970
	Deliveries      int
}

func (g *GroupInfo) fields(c *codec) {
	c.streamID(&g.Last)
	c.int(&g.Read)
}

func (u *ConsumerInfo) fields(c *codec) {
	c.int64(&u.Seen)
	c.int(&u.Pending)
}

func (p *PendingInfo) fields(c *codec) {
	c.bytes(&p.Consumer)
	c.int64(&p.Delivered)
	c.int(&p.Deliveries)
}

// Element returns the group as it is stored.
func (g *GroupInfo) Element() Element { return Element{groupID(g.Name), encoded(g.fields)} }

// Element returns the consumer as it is stored.
func (u *ConsumerInfo) Element() Element {
	return Element{consumerID(u.Group, u.Name), encoded(u.fields)}
}

// Element returns the pending entry as it is stored.
func (p *PendingInfo) Element() Element { return Element{pendingID(p.Group, p.ID), encoded(p.fields)} }

// ParseGroup reads an element. ok is false if it is no group.
func ParseGroup(x Element) (g GroupInfo, ok bool) {
	g.Name, ok = bytes.CutPrefix(x.ID, []byte{tagGroup})
	ok = ok && decoded(x.Value, g.fields)
	return g, ok
}

// ParseConsumer reads an element. ok is false if it is no consumer.
func ParseConsumer(x Element) (u ConsumerInfo, ok bool) {
	u.Group, u.Name, ok = cutGroup(tagConsumer, x.ID)
	ok = ok && decoded(x.Value, u.fields)
	return u, ok
}

// ParsePending reads an element. ok is false if it is no pending entry.
func ParsePending(x Element) (p PendingInfo, ok bool) {
	group, id, ok := cutGroup(tagPending, x.ID)
	if !ok || len(id) != streamIDBytes || !decoded(x.Value, p.fields) {
		return p, false
	}
	p.Group, p.ID = group, trailingID(id)
	return p, true
}

func encoded(fields func(*codec)) []byte {
	var c codec
	fields(&c)
	return c.b
}

func decoded(b []byte, fields func(*codec)) bool {
	c := codec{b: b, reading: true}
	fields(&c)
	return c.done()
}

func groupID(group []byte) []byte { return append([]byte{tagGroup}, group...) }

func groupPrefix(tag byte, group []byte) []byte {
	return append(binary.AppendUvarint([]byte{tag}, uint64(len(group))), group...)
}

func consumerID(group, name []byte) []byte { return append(groupPrefix(tagConsumer, group), name...) }

func pendingID(group []byte, id StreamID) []byte { return id.append(groupPrefix(tagPending, group)) }

func cutGroup(tag byte, id []byte) (group, rest []byte, ok bool) {
	rest, ok = bytes.CutPrefix(id, []byte{tag})
	c := codec{b: rest, reading: true}
	c.bytes(&group)
	return group, c.b, ok && !c.failed && bytes.HasPrefix(id, groupPrefix(tag, group))
}

// prefixRanks returns the ranks of the elements whose IDs start with a prefix.
func (s *Structure) prefixRanks(prefix []byte) (lo, hi int) {
	return s.byID.Rank(prefix), s.byID.Rank(prefixEnd(prefix))
}

// group returns a group. It is refused as NotFound if there is no stream, and as Unmet if there is no such group.
func (e *Editor) group(name []byte) (GroupInfo, Refusal) {
	id := groupID(name)
	value, _, found := e.find(id)
	switch {
	case !e.Exists():
		return GroupInfo{}, NotFound
	case !found:
		return GroupInfo{}, Unmet
	}
	g, _ := ParseGroup(Element{id, value})
	return g, Accepted
}

// consumer returns a consumer. If it is not found, it has only its names.
func (e *Editor) consumer(group, name []byte) (u ConsumerInfo, found bool) {
	u.Group, u.Name = group, name
	value, _, found := e.find(consumerID(group, name))
	found = found && decoded(value, u.fields)
	return u, found
}

// pending returns a pending entry. If it is not found, it has only its group and ID.
func (e *Editor) pending(group []byte, id StreamID) (p PendingInfo, found bool) {
	p.Group, p.ID = group, id
	value, _, found := e.find(pendingID(group, id))
	found = found && decoded(value, p.fields)
	return p, found
}

// pendingFrom returns at most limit pending entries of a group, from an ID on.
func (s *Structure) pendingFrom(group []byte, from StreamID, limit int, w *Work) (found []PendingInfo) {
	_, hi := s.prefixRanks(groupPrefix(tagPending, group))
	for x := range s.walk(s.byID, s.byID.Rank(pendingID(group, from)), hi, false) {
		if len(found) == limit {
			break
		}
		w.scanned += parseCost
		p, _ := ParsePending(x)
		found = append(found, p)
	}
	return found
}

// pendingOf returns at most limit pending entries of a consumer, from an ID on or above it. The scan ends at the
// consumer's last entry, and skips those of others by the prefix of their value, without parsing them. It is charged
// as a scan up to the limit or the end of the group, because the budgets decide alike in every release.
func (s *Structure) pendingOf(u *ConsumerInfo, from StreamID, above bool, limit int, w *Work) (found []PendingInfo) {
	lo := s.byID.Rank(pendingID(u.Group, from))
	_, hi := s.prefixRanks(groupPrefix(tagPending, u.Group))
	owner, scanned := encoded(func(c *codec) { c.bytes(&u.Name) }), 0
	for id, value := range s.byID.Range(lo, hi, false) {
		if len(found) == limit || len(found) == u.Pending {
			break
		}
		if scanned++; !bytes.HasPrefix(value, owner) {
			continue
		}
		if p, _ := ParsePending(Element{id, value}); !above || p.ID != from {
			found = append(found, p)
		}
	}
	if len(found) < limit {
		scanned = hi - lo
	}
	w.scanned += scanned * parseCost
	return found
}

func (e *Editor) putElement(x Element) { e.put(x.ID, x.Value) }

// pendingCounts collects changes to the pending counts of a group's consumers, so that a request writes each
// consumer once.
type pendingCounts struct {
	names  [][]byte // in order of first use, since the order of edits must not depend on a map
	deltas map[string]int
}

func (c *pendingCounts) add(consumer []byte, delta int) {
	if c.deltas == nil {
		c.deltas = map[string]int{}
	}
	if _, known := c.deltas[string(consumer)]; !known {
		c.names = append(c.names, consumer)
	}
	c.deltas[string(consumer)] += delta
}

// store writes the consumers. Those that it creates, and the one named active if that is not nil, were seen at now.
func (c *pendingCounts) store(e *Editor, group, active []byte, now int64) {
	for _, name := range c.names {
		u, found := e.consumer(group, name)
		if u.Pending += c.deltas[string(name)]; !found || active != nil && bytes.Equal(name, active) {
			u.Seen = now
		}
		e.putElement(u.Element())
	}
}
