package space

import "encoding/binary"

// From LevelIndexChecks on, a search of a grid whose partitions are all in one group is validated by one operation, a
// count check. The transaction checks each match that it has found by its version. So it has missed no phantom if the
// group has no more matches than those, which a group index tells at the cost of the search.
//
// A count check is an OpCheckMatch with a Limit, which is one more than the matches. Its Value has the number of
// partitions, the position of the index, and the bound of an ordered query. It may stand in any partition's part of a
// commit, and opens no other partition. It cannot be prepared, because it guards nothing. Whatever keeps it from being
// decided is a conflict: the next run then searches the partitions one by one, and meets the actual error.
//
// The copy of a moving partition belongs to no group. It gets the results of the count checks along with the command.

// checkedFormat is the first byte of what appendCheckResults writes. No client's command has it.
const checkedFormat = 4

// checkResults describes the count checks of one command in one partition. A failure aborts the command, so all but
// the last one have passed.
type checkResults struct {
	count uint64
	last  Code
}

// countCheck turns the check of one partition into that of the group. partitions and index are those of searchGroup.
func countCheck(o *Op, partitions, index, matches int) {
	value := binary.AppendUvarint(make([]byte, 0, 4+len(o.Value)), uint64(partitions))
	o.Value, o.Limit, o.Match = append(binary.AppendUvarint(value, uint64(index)), o.Value...), matches+1, 0
}

// counts reports whether an operation is a count check.
func (o *Op) counts() bool { return o.Code == OpCheckMatch && o.Limit > 0 }

// prepareCountCheck decides a count check, or repeats the decision of the partition that p is a copy of.
func (p *Partition) prepareCountCheck(sp *entries, o *Op) Code {
	if p.prep.preparing || p.prep.independent {
		return CodeInvalid
	}
	p.checks.count++
	switch p.givenChecks.count {
	case 0:
		p.checks.last = p.countInGroup(sp, o)
	case p.checks.count:
		p.checks.last = p.givenChecks.last
	}
	return p.checks.last
}

// countInGroup evaluates a count check against the stored entries. It changes nothing that is replicated.
func (p *Partition) countInGroup(sp *entries, o *Op) Code {
	d := decoder{b: o.Value}
	partitions, index := min(d.uvarint(), MaxPartitions+1), d.uvarint()
	f, code := p.filter(o.Template, o.Predicate)
	bound, ok := p.resultBound(d.b)
	switch {
	case code != OK:
		return code
	case d.failed || !ok:
		return CodeInvalid
	case !p.group.hasAll(int(partitions)) || index >= uint64(len(sp.indexes)):
		return CodeConflict
	}
	x := p.group.indexFor(sp.def.ID, sp.indexes[index])
	if code = x.count(&f, bound, o.Limit-1); code == OK && o.Target != 0 && x.hides(&f) {
		return CodeConflict
	}
	return code
}

// appendCheckResults appends what a copy of p needs before the command that p has just applied, which is nothing for
// most commands.
func (p *Partition) appendCheckResults(dst []byte) []byte {
	if p.checks.count == 0 {
		return dst
	}
	return append(binary.AppendUvarint(append(dst, checkedFormat), p.checks.count), byte(p.checks.last))
}

// applyChecked is ApplyBytes for a command that begins with the results of its count checks.
func (p *Partition) applyChecked(now Time, b []byte) []byte {
	d := decoder{b: b[1:]}
	p.givenChecks = checkResults{count: d.uvarint(), last: Code(d.u8())}
	defer func() { p.givenChecks = checkResults{} }()
	return p.applyEncoded(now, d.b)
}
