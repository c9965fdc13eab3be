package space

import "github.com/spacegrid/spacegrid/grid/space/internal/arena"

// Lookahead brings entries that are about to be used into the processor's cache, several at a time
// instead of one after the other. It changes nothing, and may be used beside Apply, by one goroutine.
// Its zero value is ready.
type Lookahead struct{ tables arena.Lookahead }

// Add notes that the entry of a key is about to be read, or written. It keeps no part of key.
func (l *Lookahead) Add(p *Partition, id ID, key []byte, writes bool) {
	if sp := p.space(id); sp != nil && len(key) > 0 {
		l.tables.Add(sp.table, key, writes)
	}
}

// Run fetches what has been added.
func (l *Lookahead) Run() { l.tables.Run() }
