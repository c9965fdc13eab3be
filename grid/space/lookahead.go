package space

import (
	"unsafe"

	"github.com/spacegrid/spacegrid/grid/space/internal/arena"
	"github.com/spacegrid/spacegrid/internal/sys/prefetch"
)

// Lookahead brings entries that are about to be used into the processor's cache, several at a time
// instead of one after the other. It changes nothing, and may be used beside Apply, by one goroutine.
// Its zero value is ready.
//
// Deprecated: It is internal to the grid.
type Lookahead struct {
	keys   [arena.Window]sought
	n      int
	tables arena.Lookahead
}

// sought is an entry that is about to be used.
type sought struct {
	in     *Partition
	space  ID
	writes bool
	key    []byte
	table  *arena.Table // once it is known
}

// changeAhead is how many bytes of the changelog are fetched for a write.
const changeAhead = 160

// Add notes that the entry of a key is about to be read, or written. It keeps key until Run returns.
func (l *Lookahead) Add(p *Partition, id ID, key []byte, writes bool) {
	x := &l.keys[l.n]
	x.in, x.space, x.writes, x.key = p, id, writes, key
	prefetch.Read(p, 1)
	if writes {
		prefetch.Write(&p.applied, int(unsafe.Sizeof(p.applied)))
	}
	if l.n++; l.n == len(l.keys) {
		l.Run()
	}
}

// Run fetches what has been added: first what leads to the entries, then these.
func (l *Lookahead) Run() {
	keys := l.keys[:l.n]
	for i := range keys {
		x := &keys[i]
		if x.writes {
			prefetch.Write(x.in.log, prefetch.LineBytes)
		}
		if sp := x.in.space(x.space); sp != nil && len(x.key) > 0 {
			x.table = sp.table
			x.table.Fetch()
		}
	}
	for i := range keys {
		x := &keys[i]
		if x.writes {
			x.in.log.fetchRoom()
		}
		if x.table != nil {
			l.tables.Add(x.table, x.key, x.writes)
		}
	}
	l.tables.Run()
	clear(keys)
	l.n = 0
}

// fetchRoom asks for the place of the next change. The writer may be at work: then it is an older place.
//
//go:norace
func (l *Changelog) fetchRoom() { prefetch.Write(unsafe.SliceData(l.room), changeAhead) } //nolint:gosec // nothing is loaded
