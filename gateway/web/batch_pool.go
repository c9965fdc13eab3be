package web

import (
	"sync"

	"github.com/spacegrid/spacegrid/grid"
)

// maxPooledOps keeps the buffers of a large request from staying in memory.
const maxPooledOps = 256

// batchPool reuses batches, since growing the buffers of a new one is a large part of a small request.
type batchPool struct{ idle sync.Pool }

func (p *batchPool) get(g *grid.Grid) *grid.Batch {
	if b, ok := p.idle.Get().(*grid.Batch); ok {
		return b
	}
	return g.NewBatch()
}

// put takes a batch whose results are no longer used.
func (p *batchPool) put(b *grid.Batch) {
	if b.Len() <= maxPooledOps {
		b.Reset()
		p.idle.Put(b)
	}
}
