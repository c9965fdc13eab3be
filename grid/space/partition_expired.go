package space

// TakeExpired returns how many entries of spaces of [ShapeAny], which Redis databases are, have expired on this replica
// since the last call. The count is no part of the replicated state. Any goroutine may call it. Applications do not
// need it.
func (p *Partition) TakeExpired() int64 { return p.expiredEntries.Swap(0) }
