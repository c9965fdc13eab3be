package space

import (
	"slices"

	"github.com/spacegrid/spacegrid/internal/encoding/bitfield"
)

// MutBits reads and writes bit fields of an entry of bytes, for the Redis port. It is the only mutation of its OpChange,
// has no Field, and needs LevelStructures. Arg holds operations of package internal/encoding/bitfield. The value grows with
// zeros as far as they write. The Value of the result's one entry holds their results.
const MutBits MutationCode = 15

// bitOps returns the operations of a well-formed MutBits.
func (m *Mutation) bitOps() (ops []bitfield.Op, ok bool) {
	if m.Code != MutBits || m.Field != "" || len(m.Path) > 0 || m.Min != nil || m.Max != nil {
		return nil, false
	}
	return bitfield.Decode(m.Arg)
}

// changesBits reports whether an operation is an OpChange with a well-formed MutBits.
func (o *Op) changesBits() bool {
	if o.Code != OpChange || len(o.Mutations) != 1 {
		return false
	}
	_, ok := o.Mutations[0].bitOps()
	return ok
}

// prepareBits is the end of prepareChange for a MutBits. n is the index of the effect. Consecutive changes of one
// value, as a Bloom filter makes them, share one copy of it.
func (p *Partition) prepareBits(e *effect, o *Op, i, n int) Code {
	var value []byte
	if e.exists {
		value = e.entry.Value
	}
	ops, _ := o.Mutations[0].bitOps()
	size := max(int64(len(value)), bitfield.Size(ops))
	switch {
	case p.Level() < LevelStructures:
		return CodeInvalid
	case e.exists && e.entry.Kind != KindBytes:
		return CodeWrongKind
	case size > MaxValueBytes:
		return CodeTooLarge
	}
	private, growth := e.exists && e.privateUntil > p.prep.listed, int(size)-len(value)
	if !p.chargeBits(int(size), growth, private) {
		return CodeTooLarge
	}
	if private {
		value = append(value, make([]byte, growth)...)
	} else {
		start := len(p.prep.values)
		p.prep.values = append(append(p.prep.values, value...), make([]byte, growth)...)
		value = slices.Clip(p.prep.values[start:])
	}
	// The checks of a value of bytes depend only on its length, so they can precede the change.
	deadline, code := e.entry.Deadline, p.checkChanged(e.space, o.Key, KindBytes, nil, value)
	if code == OK && !e.exists {
		deadline, code = p.grant(e.space, o.Lease)
	}
	if code != OK {
		return code
	}
	results := bitfield.Run(value, ops)
	e.write(KindBytes, value)
	e.entry.Deadline, e.privateUntil = deadline, p.prep.listed+1
	r := &p.prep.results[i]
	r.Version, r.Entries, p.prep.made[i] = unnumbered, []Entry{{Value: results}}, n
	p.prep.returned += len(results)
	return OK
}

// chargeBits charges a change of bits to the command's budget, and reports whether it fits. Below LevelStrict one
// that does not fit is not charged, so it fails alone even in an isolated command.
func (p *Partition) chargeBits(size, growth int, private bool) bool {
	switch strict := p.Level() >= LevelStrict; {
	case strict && private:
		size = growth
	case !strict && p.prep.mutated+size > maxMutated:
		return false
	}
	p.prep.mutated += size
	return p.prep.mutated <= maxMutated
}
