package space

import (
	"encoding/binary"
	"math"

	"github.com/spacegrid/spacegrid/grid/space/internal/arena"
)

// The leader chooses which entries a policy deletes, by what it knows of their use, and names them in an OpEvict. So use
// is no part of the replicated state, and a read needs no log entry. Apply removes an entry only if it still is the
// version that the leader has seen, and nobody holds it. The removal is an ordinary change, with the cause Evicted.

// OpEvict deletes entries of Space. Value has the order and the version of each. From LevelEviction on.
const OpEvict OpCode = 141

const (
	// entryCharge is what an entry counts for beside its record, in bytes: its slots in the table's two directories, in
	// the tree of leases and in the member's record of use.
	entryCharge = 56
	// garbageDivisor adds a third to the size of a record. That is its share of the garbage which a table tolerates.
	garbageDivisor = 3
	// sampleLook is how many entries a sample examines, at most, for each one that it is to return.
	sampleLook = 16
)

// Candidate is an entry that the policy of its space may delete. Applications do not need it.
//
// Deprecated: It is internal to the grid.
type Candidate struct {
	Key     []byte // aliases memory that never changes
	Order   uint64
	Version Seq
	Expires int64 // the end of its lease in nanoseconds since 1970, or 0
	Charge  int64 // its part of Partition.Charge
}

// Charge returns the bytes that a space counts against a memory limit with an eviction policy, and its entries in
// memory. Unlike Resident, it falls at once when an entry is removed. Any goroutine may call it. Applications do not
// need it.
func (p *Partition) Charge(id ID) (bytes int64, entries int) {
	sp := p.space(id)
	if sp == nil {
		return 0, 0
	}
	entries = sp.table.Len()
	return recordCharge(sp.table.Live(), entries) + sp.structures.bytes.Load(), entries
}

func recordCharge(bytes int64, entries int) int64 {
	return bytes + bytes/garbageDivisor + int64(entries)*entryCharge
}

// Candidates appends up to n entries that the space's policy may delete now: a random sample that seed selects, or for
// EvictVolatileTTL those whose leases end first. Only the goroutine that applies may call it. Applications do not need it.
func (p *Partition) Candidates(dst []Candidate, id ID, n int, seed uint64) []Candidate {
	sp := p.space(id)
	if sp == nil || !sp.def.Evict.Deletes() {
		return dst
	}
	// Claimed and locked entries do not use up the limit, so an empty result means that nothing can be deleted.
	end, look := len(dst)+n, n*sampleLook+len(p.txns.locks)+int(sp.hidden.count.Load())
	if sp.def.Evict != EvictVolatileTTL && (!sp.def.Evict.Volatile() || sp.leases.Len() > 0) {
		for r := range sp.table.Shuffled(seed) {
			if look--; len(dst) == end || look < 0 {
				break
			}
			if p.evictable(sp, r) {
				dst = append(dst, p.candidate(sp, r))
			}
		}
	}
	// Where few entries have a lease, the sample misses them. The tree of leases then replaces it.
	if sp.def.Evict == EvictVolatileTTL || look < 0 && len(dst) < end {
		dst = dst[:end-n]
		sp.leases.AscendFrom(0, 0, func(_, order uint64) bool {
			if r, ok := sp.table.ByOrder(order); ok && p.evictable(sp, r) {
				dst = append(dst, p.candidate(sp, r))
			}
			return len(dst) < end
		})
	}
	return dst
}

// evictable reports whether the policy of a space lets an entry be deleted, and nobody holds it.
func (p *Partition) evictable(sp *entries, r arena.Record) bool {
	policy := sp.def.Evict
	return policy.Deletes() && sp.def.MemoryLimit > 0 && (!policy.Volatile() || Time(r.Deadline()) != Never) &&
		!isHidden(r) && !p.txns.holds(sp.def.ID, r.Key())
}

func (p *Partition) candidate(sp *entries, r arena.Record) Candidate {
	c := Candidate{Key: r.Key(), Order: r.Order(), Version: Seq(r.Version()), Charge: recordCharge(int64(r.Size()), 1)}
	if deadline := Time(r.Deadline()); deadline != Never {
		c.Expires = p.Zero() + min(int64(deadline), math.MaxInt64-max(p.Zero(), 0))
	}
	if kindOf(r).IsStructure() {
		c.Charge += sp.structures.get(r.Order()).structure.Bytes()
	}
	return c
}

// EvictCommand returns the command that deletes at most MaxOps entries of a space, as far as they are unchanged and
// its policy still allows it. Applications do not need it.
//
// Deprecated: It is internal to the grid.
func EvictCommand(id ID, victims []Candidate) Command {
	var b []byte
	for i := range victims {
		b = binary.AppendUvarint(binary.AppendUvarint(b, victims[i].Order), uint64(victims[i].Version))
	}
	return system(Op{Code: OpEvict, Space: id, Value: b})
}

func (p *Partition) applyEvict(o *Op) Code {
	sp := p.space(o.Space)
	switch {
	case p.Level() < LevelEviction:
		return CodeInvalid
	case sp == nil:
		return CodeNoSpace
	}
	d := decoder{b: o.Value}
	for n := 0; n < MaxOps && len(d.b) > 0; n++ {
		order, version := d.uvarint(), d.uvarint()
		if r, ok := sp.table.ByOrder(order); ok && !d.failed && r.Version() == version && p.evictable(sp, r) {
			p.removeEntry(sp, r, Evicted)
			sp.evicted.Add(1)
		}
	}
	if !d.done() {
		return CodeInvalid
	}
	return OK
}

// TakeEvicted returns how many entries of a space this replica has evicted since the last call. The count is no part of
// the replicated state. Any goroutine may call it. Applications do not need it.
func (p *Partition) TakeEvicted(id ID) uint64 {
	if sp := p.space(id); sp != nil && sp.evicted.Load() > 0 {
		return sp.evicted.Swap(0)
	}
	return 0
}
