package space

import (
	"math"

	"github.com/spacegrid/spacegrid/grid/space/internal/cutmap"
	"github.com/spacegrid/spacegrid/internal/encoding/order"
)

// From LevelOrdered on, a leader stamps the commands that concern an ordered sink. Apply decides nothing by a stamp. It
// copies it into a mark on each change of the command, together with the place of the write, and a prepared
// transaction keeps it. docs/internals/ordering.md describes how a sink uses the marks.

// stampedFormat is the first byte of a command with a commit stamp. The stamp and the command follow.
const stampedFormat = 3

// AppendStamped appends an encoded command with a commit stamp, or as it is if that is zero. Applications do not need it.
//
// Deprecated: It is internal to the grid.
func AppendStamped(dst []byte, commit order.Stamp, command []byte) []byte {
	if !commit.IsZero() {
		dst = commit.Append(append(dst, stampedFormat))
	}
	return append(dst, command...)
}

// OldestPrepared returns the lowest commit stamp of the transactions that are prepared here, or zero if none has one.
// Only the goroutine that applies may call it. Applications do not need it.
func (p *Partition) OldestPrepared() (oldest order.Stamp) {
	if cutmap.Len(&p.txns.prepared) == 0 {
		return oldest
	}
	for _, t := range cutmap.All(&p.txns.prepared) {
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

// appendMark appends the mark of a change to its numbered fields. A change with too many of those could not be decoded, so beside
// thousands of bytes of defaults a note loses its request, and then all. Its jobs then get no verdict, and wait under an alarm.
func (p *Partition) appendMark(extra []byte, at order.Place) []byte {
	const restamped = 32 // a sink's merger gives the change another stamp
	mark := p.commit
	mark.Place = at
	for {
		p.prep.marked = mark.AppendField(append(p.prep.marked[:0], extra...))
		if mark.Place.Note == "" || len(p.prep.marked) <= MaxExtraBytes-restamped {
			return p.prep.marked
		}
		switch short := mark.Place.Note.WithoutRequest(); {
		case len(short) < len(mark.Place.Note):
			mark.Place.Note = short
		case mark.Place.History != "":
			mark.Place.History = ""
		default:
			mark.Place.Note = ""
		}
	}
}

// placeEffects gives the entries of a prepared command the places of their writes. It reports whether the command has a
// transaction of several writes.
//
// The writes of an Independent command are transactions of their own, except those that a client has numbered from 1. They
// are placed by their index. A transaction is numbered by the index of its first write.
func (p *Partition) placeEffects(c *Command) (several bool) {
	writes, start := p.prep.writes[:0], 0
	for i := range c.Ops {
		o := &c.Ops[i]
		if o.Place.Write == 1 || o.Place.Write == 0 && o.writesRow() {
			start = i
		}
		if o.Place.Write == 0 && (!c.Independent || !o.writesRow()) || p.prep.results[i].Code != OK {
			continue
		}
		if x := p.prep.find(p.space(o.Space), o.Key); x != nil {
			at := o.Place
			if c.Independent {
				at = order.Place{Txn: uint32(start), Write: uint32(i + 1), Absent: at.Absent, Note: at.Note}
			}
			writes = append(writes, placedWrite{effect: x, txn: x.addPlace(o, at)})
		}
	}
	if c.Independent {
		several = joinTransactions(writes)
	}
	clear(writes)
	p.prep.writes = writes
	return several
}

// placedWrite is a write of the command that is being applied.
type placedWrite struct {
	effect *effect
	txn    txnRange
}

// txnRange is a transaction of a command, and the first of those before it that it cannot be separated from.
type txnRange struct{ first, own uint32 }

// writesRow reports whether an operation can change the value of the entry under its key.
func (o *Op) writesRow() bool { return o.Code == OpWrite || o.Code == OpChange || o.Code == OpTake }

// addPlace records a write. An entry has one change for all writes of a command, so their transactions are inseparable,
// unless each is only an update of this entry.
func (e *effect) addPlace(o *Op, at order.Place) txnRange {
	txn, removes := txnRange{at.Txn, at.Txn}, o.Code == OpTake
	e.inseparable = e.inseparable || removes || o.Place.Write != 0
	e.place.History = "" // it describes the value of one operation
	switch {
	case e.place.Write == 0:
		e.place = at
	case removes:
		e.place.AddRemoval(at.Write)
	case e.removedLast:
		e.place.AddWrite(at.Write)
	}
	if e.removedLast = removes; e.inseparable {
		txn.first = e.place.Txn
	}
	return txn
}

// joinTransactions gives inseparable transactions, and those between them, the number of the first. It reports whether any
// transaction then has several writes.
func joinTransactions(writes []placedWrite) (several bool) {
	first := uint32(math.MaxUint32)
	for i := len(writes) - 1; i >= 0; i-- {
		w := &writes[i]
		several = several || w.txn.own >= first
		first = min(first, w.txn.first)
		w.txn.first = first
	}
	for i := range writes {
		w := &writes[i]
		if i > 0 && w.txn.first <= writes[i-1].txn.own {
			w.txn.first = writes[i-1].txn.first
		}
		w.effect.place.Txn = min(w.effect.place.Txn, w.txn.first)
	}
	return several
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
