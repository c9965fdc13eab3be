package space

import "time"

// refusesLease reports whether the rules of a table forbid the lease that an operation asks for, and explains that in its result.
// The row of an expired entry stays, so the grid would take its key for free.
func (p *Partition) refusesLease(sp *entries, key []byte, lease time.Duration) bool {
	if lease <= 0 || len(sp.checks) == 0 {
		return false
	}
	rules := sp.checks[len(sp.checks)-1].rules // they come last
	if rules == nil || rules.checker.NoLease() == "" {
		return false
	}
	broken := ConstraintError{Space: sp.def.Name, Name: rules.checker.NoLease(), Kind: Check}
	p.explain(broken.because("entry %.128q cannot have a lease, because its row would keep the key when that ends; "+
		"delete the entry instead, or accept this constraint", key))
	return true
}
