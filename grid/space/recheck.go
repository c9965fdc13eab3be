package space

import "bytes"

// Recheck validates a read set without a command, and changes nothing. checks are the OpCheck
// (by version) and OpCheckMatch operations for reads that began after the change since; other
// operations are ignored.
//
// It returns OK if the reads were one state of the partition that no transaction over several
// partitions had overtaken. Otherwise it returns the position of a check and CodeLocked, if a
// prepared transaction is about to change what was read, or another code, if the reads have to
// be repeated. Only the goroutine that applies may call it.
func (p *Partition) Recheck(since Seq, checks []Op) (failed int, code Code) {
	defer func(checked int) { p.prep.checked = checked }(p.prep.checked)
	for i := range checks {
		switch o := &checks[i]; {
		case o.Code == OpCheck && !o.conditional():
			code = p.recheckVersion(since, o, len(checks) == 1)
		case o.Code != OpCheckMatch:
		case !p.Has(o.Space):
			code = CodeNoSpace
		case o.counts():
			code = p.countInGroup(p.space(o.Space), o)
		default:
			code = p.prepareCheckMatch(p.space(o.Space), o)
		}
		if code != OK {
			return i, code
		}
	}
	return -1, OK
}

// recheckVersion validates one read by key. only says that there was no other read.
func (p *Partition) recheckVersion(since Seq, o *Op, only bool) Code {
	switch {
	case p.AboutToChange(o.Space, o.Key):
		return CodeLocked
	case p.NeedsRow(o):
		return CodeConflict
	case p.Archived(o.Space, o.Key):
		// The version is not in memory, but every change of it is in the changelog.
		return p.unchangedSince(since, o, only)
	case p.checksDelayed(o):
		return p.checkDelayed(o)
	case p.visibleVersion(o.Space, o.Key) == o.Match:
		return OK
	case only:
		return p.unchangedSince(since, o, true)
	}
	return CodeConflict
}

// visibleVersion returns the version that a read by key would find, or 0 for no entry.
func (p *Partition) visibleVersion(id ID, key []byte) Seq {
	sp := p.space(id)
	if sp == nil {
		return 0
	}
	r, ok := sp.table.Get(key)
	if !ok || isHidden(r) || p.gone(sp, r) {
		return 0
	}
	return Seq(r.Version())
}

// unchangedSince returns OK if the changelog has no change of o's key after since.
//
// A single read is a state that existed, whatever came later. For it (only) just the changes of
// transactions over several partitions count: those may have been visible elsewhere before the read.
func (p *Partition) unchangedSince(since Seq, o *Op, only bool) Code {
	if since < p.floor || p.seq-since > maxChangesChecked {
		return CodeTrimmed
	}
	if p.prep.checked += int(p.seq - since); p.prep.checked > maxCheckedTogether {
		return CodeTooLarge
	}
	if p.log.any(since, o.Space, func(c *Change) bool {
		return bytes.Equal(c.Key, o.Key) && (!only || c.Txn != TxnID{})
	}) {
		return CodeConflict
	}
	return OK
}
