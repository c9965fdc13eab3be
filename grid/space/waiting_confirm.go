package space

import (
	"bytes"
	"cmp"
	"encoding/binary"

	"github.com/spacegrid/spacegrid/grid/space/internal/cutmap"
)

// Two-phase hand-out. A waiter is replicated state and outlives the process that
// sent it, so an entry that Apply removed for it could be lost. From LevelAtomic
// on, a waiter with FlagConfirm is served in two steps:
//
//  1. When an entry becomes available, Apply locks it (a hold), parks the waiter
//     and publishes a Grant that asks the caller to repeat its command.
//  2. The repeat proves that the caller is alive. It releases the hold and takes
//     or claims the entry in the same Apply.
//
// A parked waiter keeps its place but is offered nothing. The leader also parks
// waiters whose callers have no request open (see ParkCommand), which releases
// their holds for the next in the queue. Parking a live caller's waiter is safe:
// its next repeat searches again, and then queues at the old place.
//
// A hold is a prepared transaction with read locks and no writes. Snapshots,
// leases and cold starts therefore need no special case, and no outcome of that
// transaction can change an entry.

// maxHolds bounds the prepared transactions at which a partition still creates a
// hold, to leave room for real transactions. Beyond it all waiters that an entry
// fits are asked to repeat, and the first repeat gets the entry.
const maxHolds = MaxPrepared / 2

// confirms reports whether an operation waits and asks for the two-phase hand-out.
func (o *Op) confirms() bool { return o.Flags&FlagConfirm != 0 && o.Wait > 0 }

// holdID names the prepared transaction that holds entries for the waiter.
func (x *waiter) holdID() TxnID { return TxnID{Session: x.session, Number: x.sequence} }

// ParkCommand returns the command that parks the waiting commands with [FlagConfirm]
// that have the Session and Sequence of these waiters, and releases the entries held
// for them. A parked waiter keeps its place and gets nothing until its command is
// repeated. Waiters that have ended are ignored. It needs LevelAtomic.
//
// Deprecated: It is internal to the grid.
func ParkCommand(waiters []Waiter) Command {
	b := binary.AppendUvarint(nil, uint64(len(waiters)))
	for i := range waiters {
		b = binary.LittleEndian.AppendUint64(b, uint64(waiters[i].Session))
		b = binary.AppendUvarint(b, waiters[i].Sequence)
	}
	return system(Op{Code: OpDismiss, Flags: FlagConfirm, Value: b})
}

func (p *Partition) applyPark(o *Op) Code {
	const waiterMin = 9
	d := decoder{b: o.Value}
	waiters := make([]*waiter, d.count(len(o.Value), waiterMin))
	for i := range waiters {
		waiters[i] = p.sessions.waiterOf(SessionID(d.u64()), d.uvarint())
	}
	if !d.done() {
		return CodeInvalid
	}
	for _, x := range waiters {
		if x != nil && x.op.confirms() {
			p.releaseHold(x.holdID())
			p.park(x)
			p.askToRepeat(x) // a request may have been opened since the leader decided
		}
	}
	return OK
}

// offerHeld is the first phase for the entries that ops name. It reports whether
// they are held; if not, they remain available to others.
func (p *Partition) offerHeld(x *waiter, sp *entries, ops []Op) bool {
	p.park(x)
	p.askToRepeat(x)
	until := p.clock.Add(DefaultTxnLease)
	t := &preparedTxn{id: x.holdID(), home: p.id, until: until, asks: until}
	for i := range ops {
		r, _ := sp.table.Get(ops[i].Key)
		t.keys = append(t.keys, preparedKey{space: sp.def.ID, key: bytes.Clone(ops[i].Key), version: Seq(r.Version())})
		t.bytes += len(ops[i].Key)
	}
	if p.txns.has(t.id) || cutmap.Len(&p.txns.prepared) >= maxHolds ||
		len(p.txns.locks)+len(t.keys) > MaxLockedKeys || p.txns.bytes+t.bytes > maxPreparedBytes {
		return false
	}
	p.addTxn(t)
	return true
}

// askToRepeat publishes a Grant that still says CodeWaiting. Its one result tells
// it from the kept answer, so that a client repeats without backing off.
func (p *Partition) askToRepeat(x *waiter) {
	r := p.reply(CodeWaiting)
	r.Results = []Result{{Code: CodeWaiting}}
	p.waits.granted = append(p.waits.granted, Grant{x.session, x.sequence, r.Append(nil)})
}

// park takes a waiter out of its queue. It then lasts until its command's deadline
// instead of the end of its wait: a caller that returns late still gets an entry
// that was written in time.
func (p *Partition) park(x *waiter) {
	w := &p.waits
	if w.isParked(x) {
		return
	}
	_, a := p.sessions.answerOf(x)
	cutmap.Set(&w.parked, x.place, struct{}{})
	x.line.unlink(x)
	w.ends.Delete(uint64(x.due), x.place)
	x.due = a.deadline
	w.ends.Insert(uint64(x.due), x.place)
}

func (w *waits) isParked(x *waiter) bool {
	_, parked := cutmap.Get(&w.parked, x.place)
	return parked
}

// resumes reports whether c, a repeat of the command of x, is applied instead of
// being answered from the table. x is nil if the command does not wait.
func (w *waits) resumes(x *waiter, c *Command, now Time) bool {
	return x != nil && now < x.due && w.isParked(x) && c.mayWait() && c.Ops[0].confirms()
}

// resume is the second phase. A parked waiter gets the entries held for it, or else
// what a new search finds. If there is nothing and it has time left, the reply is
// CodeWaiting and Partition.wait queues it at its old place.
func (p *Partition) resume(x *waiter) Reply {
	final := func(r *Reply) bool { return r.Code == OK || !mayCome(r.Results[r.Failed].Code) }
	if ops := p.heldFor(x, p.releaseHold(x.holdID())); len(ops) > 0 {
		if r := p.handOut(x, ops); final(&r) {
			return r
		}
		p.prep.reset()
	}
	if r := p.handOutAll(x, []Op{x.op.immediate()}); final(&r) {
		return r
	}
	if x.end <= p.clock {
		return p.refused(CodeNotFound)
	}
	p.waits.resumed = x
	return p.reply(CodeWaiting)
}

// heldFor returns the hand-outs of those keys whose entries the waiter can still
// have: a lease may have ended during the hold.
func (p *Partition) heldFor(x *waiter, keys []preparedKey) (ops []Op) {
	sp := p.space(x.op.Space)
	for i := range keys {
		if sp == nil || keys[i].space != x.op.Space {
			continue
		}
		r, ok := sp.table.Get(keys[i].key)
		if !ok {
			continue
		}
		if e, eligible, ok := p.offered(sp, offer{sp.def.ID, r.Order()}); ok && (eligible || x.op.keyed()) && x.line.fits(&e) {
			ops = append(ops, x.handOut(&e))
		}
	}
	return ops
}

// releaseHold unlocks the entries of a hold, offers them again and returns their
// keys; nil if there is no such hold.
func (p *Partition) releaseHold(id TxnID) []preparedKey {
	t, ok := cutmap.Get(&p.txns.prepared, id)
	if !ok {
		return nil
	}
	p.removeTxn(t)
	p.offerUnlocked(t, false)
	return t.keys
}

// releaseOrphanHolds releases the holds of waiters that have ended.
func (p *Partition) releaseOrphanHolds() {
	for _, id := range p.waits.orphanHolds {
		p.releaseHold(id)
	}
	p.waits.orphanHolds = nil
}

// mayLockBy reports whether catching up to now may lock an entry for a waiter: a
// claim or lease ends by then, which can make an entry available.
func (p *Partition) mayLockBy(now Time) bool {
	if cutmap.Len(&p.waits.byPlace) == 0 {
		return false
	}
	next := p.NextDeadline()
	return next != Never && next <= max(now, p.clock)
}

// appendParked appends the places of the parked waiters. Without any it appends
// nothing, which is the format of the levels before LevelAtomic.
func (w *frozenWaits) appendParked(dst []byte) []byte {
	if cutmap.FrozenLen(&w.parked) == 0 {
		return dst
	}
	dst = binary.AppendUvarint(dst, uint64(cutmap.FrozenLen(&w.parked)))
	for place := range cutmap.Sorted(&w.parked, cmp.Compare) {
		dst = binary.AppendUvarint(dst, place)
	}
	return dst
}

// parked reads what appendParked wrote.
func (d *decoder) parked(p *Partition) {
	if d.failed || len(d.b) == 0 {
		return
	}
	for range d.count(maxWaiters, 1) {
		x, ok := cutmap.Get(&p.waits.byPlace, d.uvarint())
		if !ok || !x.op.confirms() {
			d.fail()
			return
		}
		p.park(x)
	}
}
