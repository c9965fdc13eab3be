package space

import (
	"encoding/binary"
	"maps"
	"time"

	"github.com/spacegrid/spacegrid/grid/space/internal/cutmap"
)

// A partition's clock moves with the stamps of its leader, so it stands still while there is
// none. From LevelExact on the next leader makes up for that where entries have leases: it
// skips the time that was missed. How long that was is the leader's finding and stands in
// the log, so that every replay skips the same.

// ClockCommand returns the command that moves a partition's clock ahead by skip, and the
// ends of claims with it: their holders could not settle them meanwhile. zero is what
// [Partition.Zero] is from then on. It is refused below LevelExact.
//
// Deprecated: It is internal to the grid.
func ClockCommand(skip time.Duration, zero int64) Command {
	return system(Op{Code: OpClock, Lease: skip, Value: binary.AppendVarint(nil, zero)})
}

// Zero returns the time of day at 0 on the partition's clock, in nanoseconds since 1970, as
// a leader has told it last; 0 if none has. Only the goroutine that applies may call it.
func (p *Partition) Zero() int64 { return p.wall - int64(p.wallAt) }

// Leased reports whether any entry has a lease that ends, claimed and locked ones included.
// From LevelOnePhase on, an eventual space always counts: its pending writes may have leases, and
// their times must not lie before the start of the clock. From LevelSharedCalls on, so does a delay.
// Only the goroutine that applies may call it.
func (p *Partition) Leased() bool {
	if p.Level() >= LevelSharedCalls && p.delayed() {
		return true
	}
	for _, sp := range p.active.expiring {
		if _, _, ok := sp.leases.Min(); ok || sp.def.Mode == Eventual && p.Level() >= LevelOnePhase {
			return true
		}
	}
	for _, c := range cutmap.All(&p.claims.byNumber) {
		if r, ok := p.space(c.space).table.ByOrder(c.order); ok && Time(r.Deadline()) != Never {
			return true
		}
	}
	for _, t := range cutmap.All(&p.txns.prepared) {
		for i := range t.keys {
			if e, _ := p.Get(t.keys[i].space, t.keys[i].key); e.Deadline != Never {
				return true
			}
		}
	}
	return false
}

// delayed reports whether any entry waits for the end of a delay. Only the goroutine that applies may call it.
func (p *Partition) delayed() bool { return len(p.claims.delayed) > 0 }

func (p *Partition) applyClock(o *Op) Code {
	d := decoder{b: o.Value}
	zero := d.varint()
	if !d.done() || o.Lease < 0 || p.Level() < LevelExact {
		return CodeInvalid
	}
	p.clock, p.wall, p.wallAt = p.clock.Add(o.Lease), zero, 0
	for number, c := range maps.Collect(cutmap.All(&p.claims.byNumber)) {
		if !c.delayed {
			c.until = c.until.Add(o.Lease)
			p.claims.set(number, c)
		}
	}
	return OK
}
