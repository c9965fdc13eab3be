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

// prepareBits is the end of prepareChange for a MutBits. n is the index of the effect.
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
	case size > MaxValueBytes || p.prep.mutated+int(size) > maxMutated:
		return CodeTooLarge
	}
	start := len(p.prep.values)
	p.prep.values = append(append(p.prep.values, value...), make([]byte, int(size)-len(value))...)
	value, p.prep.mutated = slices.Clip(p.prep.values[start:]), p.prep.mutated+int(size)
	results := bitfield.Run(value, ops)
	deadline, code := e.entry.Deadline, p.checkChanged(e.space, o.Key, KindBytes, value)
	if code == OK && !e.exists {
		deadline, code = p.grant(e.space, o.Lease)
	}
	if code != OK {
		return code
	}
	e.entry.Deadline = deadline
	e.write(KindBytes, value)
	r := &p.prep.results[i]
	r.Version, r.Entries, p.prep.made[i] = unnumbered, p.prep.list(Entry{Value: results}), n
	return OK
}
