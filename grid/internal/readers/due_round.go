package readers

import (
	"sync/atomic"

	"github.com/spacegrid/spacegrid/internal/status/overview"
)

// dueRound defers the rounds that waits ask for until the tables are loaded. No wait ends before that, but each of its polls asks
// for a round, which takes a command for every table in every partition. The loads of hundreds of tables would queue behind those.
type dueRound struct {
	// forLoad is set while the load itself waits for a round.
	forLoad atomic.Bool
	last    uint64 // belongs to the caller of get
}

// get returns the round to work on. A difference may end a wait during a load, so it defers none.
func (d *dueRound) get(p *progress) uint64 {
	p.update(func(s *overview.Reader) {
		if s.State != overview.ReaderLoading || len(s.Differences) > 0 || d.forLoad.Load() {
			d.last = overview.RoundsOf(s).Asked
		}
	})
	return d.last
}
