package space

import "github.com/spacegrid/spacegrid/internal/encoding/order"

// From LevelOrdered on, a leader stamps the commands that concern an ordered sink. Apply decides nothing by a stamp. It
// copies it into a mark on each change of the command, together with the place of the write, and a prepared
// transaction keeps it. docs/internals/ordering.md describes how a sink uses the marks.

// stampedFormat is the first byte of a command with a commit stamp. The stamp and the command follow.
const stampedFormat = 3

// AppendStamped appends an encoded command with a commit stamp, or as it is if that is zero. Applications do not need it.
func AppendStamped(dst []byte, commit order.Stamp, command []byte) []byte {
	if !commit.IsZero() {
		dst = commit.Append(append(dst, stampedFormat))
	}
	return append(dst, command...)
}

// OldestPrepared returns the lowest commit stamp of the transactions that are prepared here, or zero if none has one.
// Only the goroutine that applies may call it. Applications do not need it.
func (p *Partition) OldestPrepared() (oldest order.Stamp) {
	if p.txns.prepared.len() == 0 {
		return oldest
	}
	for _, t := range p.txns.prepared.all() {
		if !t.stamp.IsZero() && (oldest.IsZero() || t.stamp.Compare(oldest) < 0) {
			oldest = t.stamp
		}
	}
	return oldest
}

// stamped reports whether the command that is being applied has a commit stamp.
func (p *Partition) stamped() bool { return p.commit.Stamp.Term != 0 }

// setCommit follows begin, and has the changes of the command marked if it has a stamp.
func (p *Partition) setCommit(c *Command) {
	if c.Commit.Term != 0 {
		p.commit = order.Mark{Stamp: c.Commit, Prepared: p.OldestPrepared()}
	}
}

// appendMark appends the mark of a change to its numbered fields.
func (p *Partition) appendMark(extra []byte, at order.Place) []byte {
	mark := p.commit
	mark.Place = at
	p.prep.marked = mark.AppendField(append(p.prep.marked[:0], extra...))
	return p.prep.marked
}

// placeEffects passes the places of a prepared command's writes to their entries.
func (p *Partition) placeEffects(c *Command) {
	for i := range c.Ops {
		o := &c.Ops[i]
		if o.Place.Write == 0 || p.prep.results[i].Code != OK {
			continue
		}
		if x := p.prep.find(p.space(o.Space), o.Key); x != nil {
			x.place = o.Place
		}
	}
}

func (d *decoder) stamp() order.Stamp {
	s, rest, ok := order.ReadStamp(d.b)
	if d.b = rest; !ok {
		d.fail()
	}
	return s
}

func (d *decoder) place() order.Place {
	at, rest, ok := order.ReadPlace(d.b)
	if d.b = rest; !ok {
		d.fail()
	}
	return at
}
