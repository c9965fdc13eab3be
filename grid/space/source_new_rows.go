package space

// A space with Source.newRows has only the rows that the grid has inserted. Its partitions treat it as a whole table: a key
// without an entry is not found, and nothing is looked up. The sink sees to it that no older row is overwritten.

// fieldNewRows is the numbered field of a definition that has Source.newRows.
const fieldNewRows = 62

// endsKeeping is the Limit of an OpDeleteRow that only frees the memory of a stored entry. Its row stays, so watches see an expiry.
const endsKeeping = 1

// unloadOp returns a reader's operation that removes an entry whose row stays. It fails with CodeConflict if the entry has changed.
func (d *Definition) unloadOp(e *Entry) Op {
	return Op{Code: OpDeleteRow, Space: d.ID, Target: d.Source.Number, Key: e.Key, Match: e.Version, Limit: endsKeeping}
}

// removalCause returns the cause of the change that an OpDeleteRow makes.
func (s *Source) removalCause(o *Op) Cause {
	if s.newRows && o.Limit == endsKeeping {
		return Expired
	}
	return Deleted
}
