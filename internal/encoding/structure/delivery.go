package structure

import (
	"cmp"
	"math"
)

// claimAttempts is how many pending entries a search by [Claim] examines for each one that it may claim.
const claimAttempts = 10

// delivery changes the pending entries of a group for one consumer.
type delivery struct {
	e               *Editor
	group, consumer []byte
	now             int64
	counts          pendingCounts
}

// assign makes the consumer the owner of a pending entry. found says whether that had an owner.
func (d *delivery) assign(p *PendingInfo, found bool) {
	if found {
		d.counts.add(p.Consumer, -1)
	}
	p.Consumer = d.consumer
	d.counts.add(d.consumer, 1)
	d.e.putElement(p.Element())
}

func (d *delivery) drop(p *PendingInfo) {
	d.counts.add(p.Consumer, -1)
	d.e.remove(pendingID(d.group, p.ID))
}

func (d *delivery) finish() { d.counts.store(d.e, d.group, d.consumer, d.now) }

// ReadGroup delivers up to Limit new entries to a consumer, and returns them in Elements. They stay pending unless
// NoAck is set. With History it delivers the consumer's pending entries above After again instead; one that has been
// deleted comes with an empty value. It stops at MaxEdits and at PageBytes. If it delivers nothing to a known
// consumer it changes nothing, so that consumers that wait do not wake each other.
type ReadGroup struct {
	Group, Consumer []byte
	Limit           int // 0 is none
	NoAck, History  bool
	After           StreamID
	Now             int64 // in milliseconds since 1970
}

func (*ReadGroup) code() uint8       { return codeReadGroup }
func (*ReadGroup) kind() Kind        { return Stream }
func (q *ReadGroup) validate() error { return require(q.Limit >= 0, len(q.Consumer) <= maxNameBytes) }

func (q *ReadGroup) fields(c *codec) {
	c.bytes(&q.Group)
	c.bytes(&q.Consumer)
	c.int(&q.Limit)
	c.flags(&q.NoAck, &q.History)
	c.streamID(&q.After)
	c.int64(&q.Now)
}

func (q *ReadGroup) run(e *Editor, r *Result) Refusal {
	g, refusal := e.group(q.Group)
	if refusal != Accepted {
		return refusal
	}
	d, limit := delivery{e: e, group: q.Group, consumer: q.Consumer, now: q.Now}, min(cmp.Or(q.Limit, MaxEdits), MaxEdits)
	if q.History {
		q.redeliver(&d, limit, r)
	} else {
		q.deliver(&d, &g, limit, r)
	}
	if _, known := e.consumer(q.Group, q.Consumer); !known || len(r.Elements) > 0 {
		d.counts.add(q.Consumer, 0)
	}
	d.finish()
	return Accepted
}

func (q *ReadGroup) deliver(d *delivery, g *GroupInfo, limit int, r *Result) {
	s := &d.e.s
	lo := s.byID.Rank(successor(g.Last.Element()))
	if r.addRange(s, lo, min(lo+limit, s.Len()), false) == 0 {
		return
	}
	for _, x := range r.Elements {
		if g.Last = trailingID(x.ID); g.Read >= 0 && !s.deletedFrom(g.Last) {
			g.Read++
		} else {
			g.Read = s.addedUpTo(g.Last)
		}
		if !q.NoAck {
			p, found := d.e.pending(q.Group, g.Last)
			p.Delivered, p.Deliveries = q.Now, 1
			d.assign(&p, found)
		}
	}
	d.e.putElement(g.Element())
}

func (q *ReadGroup) redeliver(d *delivery, limit int, r *Result) {
	u, _ := d.e.consumer(q.Group, q.Consumer)
	for _, p := range d.e.s.pendingOf(&u, q.After, true, limit, &r.Work) {
		id := p.ID.Element()
		value, _, exists := d.e.find(id)
		if !r.add(Element{id, value}) {
			return
		}
		if exists {
			p.Delivered, p.Deliveries = q.Now, p.Deliveries+1
			d.assign(&p, true)
		}
	}
}

// Ack removes pending entries from a group. Count is the number of those that were pending. A missing stream or
// group has none.
type Ack struct {
	Group []byte
	IDs   []StreamID
}

func (*Ack) code() uint8       { return codeAck }
func (*Ack) kind() Kind        { return Stream }
func (q *Ack) validate() error { return require(true, len(q.IDs) <= MaxEdits) }

func (q *Ack) fields(c *codec) {
	c.bytes(&q.Group)
	c.streamIDs(&q.IDs)
}

func (q *Ack) run(e *Editor, r *Result) Refusal {
	d := delivery{e: e, group: q.Group}
	for _, id := range q.IDs {
		if p, found := e.pending(q.Group, id); found {
			d.drop(&p)
			r.Count++
		}
	}
	d.finish()
	return Accepted
}

// Claim gives pending entries that have been idle for MinIdle to a consumer, and returns them in Elements. It
// stops at PageBytes. The pending entry of a deleted entry is dropped instead.
//
// The candidates are IDs. If Search is positive, they are the pending entries from From on instead, until that many
// are claimed or dropped. Numbers then has pairs of Ms and Seq: first the ID to go on from, or zero at the end, and
// then those that were dropped.
type Claim struct {
	Group, Consumer []byte
	IDs             []StreamID
	From            StreamID
	Search          int
	// MinIdle is in milliseconds, and Now and Delivered in milliseconds since 1970. Delivered is recorded as the
	// time of the delivery.
	MinIdle, Now, Delivered int64
	// Deliveries replaces the count of deliveries. If it is negative, the count is raised by one, unless JustID is set.
	Deliveries int
	// Force claims entries that are not pending too. JustID leaves out the values.
	Force, JustID bool
	// Last moves the group forward, if it is above the last entry delivered.
	Last StreamID
}

func (*Claim) code() uint8 { return codeClaim }
func (*Claim) kind() Kind  { return Stream }

func (q *Claim) validate() error {
	return require(q.Search >= 0, len(q.Consumer) <= maxNameBytes && len(q.IDs) <= MaxEdits)
}

func (q *Claim) fields(c *codec) {
	c.bytes(&q.Group)
	c.bytes(&q.Consumer)
	c.streamIDs(&q.IDs)
	c.streamID(&q.From)
	c.int(&q.Search)
	c.int64(&q.MinIdle)
	c.int64(&q.Now)
	c.int64(&q.Delivered)
	c.int(&q.Deliveries)
	c.flags(&q.Force, &q.JustID)
	c.streamID(&q.Last)
}

func (q *Claim) run(e *Editor, r *Result) Refusal {
	g, refusal := e.group(q.Group)
	if refusal != Accepted {
		return refusal
	}
	if q.Last.Compare(g.Last) > 0 {
		g.Last = q.Last
		e.putElement(g.Element())
	}
	d := delivery{e: e, group: q.Group, consumer: q.Consumer, now: q.Now}
	defer d.finish()
	for _, id := range q.IDs {
		q.claim(&d, id, r)
	}
	if q.Search == 0 {
		return Accepted
	}
	wanted := min(q.Search, MaxEdits)
	r.Numbers = make([]int64, 2)
	for i, p := range e.s.pendingFrom(q.Group, q.From, wanted*claimAttempts+1, &r.Work) {
		if i < wanted*claimAttempts && len(r.Elements)+len(r.Numbers)/2-1 < wanted {
			if q.claim(&d, p.ID, r); !r.More {
				continue
			}
		}
		r.Numbers[0], r.Numbers[1] = int64(p.ID.Ms), int64(p.ID.Seq)
		break
	}
	return Accepted
}

func (q *Claim) claim(d *delivery, id StreamID, r *Result) {
	p, pending := d.e.pending(q.Group, id)
	x := Element{ID: id.Element()}
	value, _, exists := d.e.find(x.ID)
	if !q.JustID {
		x.Value = value
	}
	if !exists && pending {
		if d.drop(&p); q.Search > 0 {
			r.Numbers = append(r.Numbers, int64(id.Ms), int64(id.Seq))
		}
	}
	if !exists || !pending && !q.Force || pending && q.MinIdle > 0 && q.Now-p.Delivered < q.MinIdle || !r.add(x) {
		return
	}
	if !pending {
		p.Deliveries = 1
	}
	if p.Delivered = q.Delivered; q.Deliveries >= 0 {
		p.Deliveries = q.Deliveries
	} else if !q.JustID && p.Deliveries < math.MaxInt {
		p.Deliveries++
	}
	d.assign(&p, pending)
}
