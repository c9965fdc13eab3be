package space

import (
	"encoding/binary"
	"iter"

	"github.com/spacegrid/spacegrid/grid/space/internal/cutmap"
)

// Waiter is a take or claim that stands in line.
//
// Deprecated: It is internal to the grid.
type Waiter struct {
	Place uint64 // which no other of the partition's history has
	Owner uint64 // Op.Target of its command, from LevelManaged on
	Code  OpCode
	Space ID
	Key   []byte // not to be changed

	// Session and Sequence identify its command.
	Session  SessionID
	Sequence uint64
}

// Waiters returns the commands that wait now, in no order. Only the goroutine that applies
// may call it; any may go through what it returns.
func (p *Partition) Waiters() iter.Seq[Waiter] {
	all := cutmap.Freeze(&p.waits.byPlace)
	return func(yield func(Waiter) bool) {
		for place, x := range cutmap.FrozenAll(&all) {
			if !yield(Waiter{place, x.op.Target, x.op.Code, x.op.Space, x.op.Key, x.session, x.sequence}) {
				return
			}
		}
	}
}

// DismissCommand returns the command that answers the waiters at these places with
// CodeCancelled, as far as they still wait. Unlike an OpCancel it needs nothing of their
// sessions, so no client can stand in its way.
//
// Deprecated: It is internal to the grid.
func DismissCommand(places []uint64) Command {
	b := binary.AppendUvarint(nil, uint64(len(places)))
	for _, place := range places {
		b = binary.AppendUvarint(b, place)
	}
	return system(Op{Code: OpDismiss, Value: b})
}

func (p *Partition) applyDismiss(o *Op) Code {
	if o.Flags&FlagConfirm != 0 && p.Level() >= LevelAtomic {
		return p.applyPark(o)
	}
	d := decoder{b: o.Value}
	places := make([]uint64, d.count(maxWaiters, 1))
	for i := range places {
		places[i] = d.uvarint()
	}
	if !d.done() || p.Level() < LevelManaged {
		return CodeInvalid
	}
	for _, place := range places {
		if x, ok := cutmap.Get(&p.waits.byPlace, place); ok {
			p.endWait(x, CodeCancelled)
		}
	}
	return OK
}
