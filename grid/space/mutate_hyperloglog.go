package space

import (
	"errors"
	"slices"

	"github.com/spacegrid/spacegrid/internal/encoding/hyperloglog"
)

// MutHyperLogLog adds elements to the HyperLogLog in an entry of bytes, for the Redis port. It is the only mutation of its
// OpChange, has no Field, and needs LevelEviction. Arg holds updates of package internal/encoding/hyperloglog. The result's
// Count is 1 if the entry is new or a register has risen. Otherwise it is 0, and nothing is written. Bytes that are no
// HyperLogLog are refused with CodeUnmet, and a damaged one with CodeRange.
const MutHyperLogLog MutationCode = 19

// changesHyperLogLog reports whether an operation is an OpChange with a well-formed MutHyperLogLog.
func (o *Op) changesHyperLogLog() bool {
	if o.Code != OpChange || len(o.Mutations) != 1 {
		return false
	}
	m := &o.Mutations[0]
	return m.Code == MutHyperLogLog && m.Field == "" && len(m.Path) == 0 && m.Min == nil && m.Max == nil && hyperloglog.ValidUpdates(m.Arg)
}

// prepareHyperLogLog is the end of prepareChange for a MutHyperLogLog. n is the index of the effect.
func (p *Partition) prepareHyperLogLog(e *effect, o *Op, i, n int) Code {
	value := e.entry.Value
	switch {
	case !e.exists:
		value = hyperloglog.Empty()
	case e.entry.Kind != KindBytes:
		return CodeWrongKind
	}
	start := len(p.prep.values)
	out, err := hyperloglog.Apply(p.prep.values, value, o.Mutations[0].Arg)
	switch {
	case errors.Is(err, hyperloglog.ErrFormat):
		return CodeUnmet
	case err != nil:
		return CodeRange
	}
	if p.prep.mutated += len(value) + len(out) - start; p.prep.mutated > maxMutated {
		return CodeTooLarge
	}
	if len(out) > start {
		p.prep.values, value = out, slices.Clip(out[start:])
	} else if e.exists {
		return OK
	}
	deadline, code := e.entry.Deadline, p.checkChanged(e.space, o.Key, KindBytes, nil, value)
	if code == OK && !e.exists {
		deadline, code = p.grant(e.space, o.Lease)
	}
	if code != OK {
		return code
	}
	e.write(KindBytes, value)
	r := &p.prep.results[i]
	e.entry.Deadline, r.Count, r.Version, p.prep.made[i] = deadline, 1, unnumbered, n
	return OK
}
