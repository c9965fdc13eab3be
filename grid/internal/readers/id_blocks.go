package readers

import (
	"context"
	"errors"
	"maps"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
)

const (
	// A block has minIDBlock ids at first, because a member that stops wastes what is left of it. The size
	// doubles, up to maxIDBlock, whenever the next block is needed within idBlockTime.
	minIDBlock  = 64
	maxIDBlock  = 8192
	idBlockTime = time.Second
	// idWait limits how long a request waits for a block, and idDrawTimeout the query that draws one.
	idWait        = 2 * time.Second
	idDrawTimeout = 10 * time.Second
	// idRetryPause is how long the failure of a draw is the answer, before the database is asked again.
	idRetryPause = time.Second
)

var errIDsClosed = errors.New("readers: the member is closing")

// idSource identifies a sequence. Other settings may give the space another table.
type idSource struct {
	space  space.ID
	reader uint64
	config string
	group  cluster.GroupID // as in idBlockKey
}

// idBlockKey identifies a block. The group is 0 for one that has ids of all groups.
type idBlockKey struct {
	space space.ID
	group cluster.GroupID
}

// idWish says which ids to take.
type idWish struct {
	count int
	// fits, if set, selects the preferred ids, of which about one in odds is. Others are taken only from a block that has
	// twice as many ids as it should need, or cannot grow.
	fits func(id int64) bool
	odds int
}

// choice is the size from which a block has to do.
func (w *idWish) choice() int {
	if w.fits == nil {
		return w.count
	}
	return 2 * w.count * w.odds
}

// drawFunc returns 1 to n ids that nobody else gets.
type drawFunc func(ctx context.Context, n int) ([]int64, error)

// idBlocks hands out ids from blocks that it has drawn from reserves or sequences. It prefetches the next block when half of
// one is used, so a request rarely waits for the database. A block has one draw in flight at a time. The zero
// value is ready.
type idBlocks struct {
	drawing sync.WaitGroup

	mu     sync.Mutex
	blocks map[idBlockKey]*idBlock
	draws  map[*idDraw]struct{} // in flight
	closed bool
}

type idBlock struct {
	source idSource
	ids    idList
	size   int
	last   *idDraw // nil before the first
}

// idList is the ids that a member may give out for one space.
type idList []int64

// take removes and returns the first n ids, or nil if there are fewer.
func (l *idList) take(n int) (ids []int64) {
	if len(*l) >= n {
		ids, *l = (*l)[:n:n], (*l)[n:]
	}
	return ids
}

// takeFitting removes and returns the first ids that fit a wish, or nil if there are too few. With orOthers, the oldest
// ids make up for those that are missing.
func (l *idList) takeFitting(w *idWish, orOthers bool) []int64 {
	if w.fits == nil {
		return l.take(w.count)
	}
	var fitting, others idList
	for _, id := range *l {
		if len(fitting) < w.count && w.fits(id) {
			fitting = append(fitting, id)
		} else {
			others = append(others, id)
		}
	}
	if len(*l) < w.count || len(fitting) < w.count && !orOthers {
		return nil
	}
	fitting = append(fitting, others.take(w.count-len(fitting))...)
	*l = others
	return fitting
}

// idDraw is one query. The lock of idBlocks guards ended and err.
type idDraw struct {
	cancel context.CancelFunc
	done   chan struct{}
	ended  time.Time // zero while it is in flight
	err    error
}

// take returns ids. It blocks for up to idWait if the block has too few.
func (b *idBlocks) take(ctx context.Context, from idSource, w *idWish, draw drawFunc) ([]int64, error) {
	ctx, cancel := context.WithTimeout(ctx, idWait)
	defer cancel()
	for {
		ids, drawn, err := b.tryTake(ctx, from, w, draw)
		if ids != nil || err != nil {
			return ids, err
		}
		select {
		case <-drawn:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// tryTake returns the ids, or else an error or a channel that is closed when it is worth trying again.
func (b *idBlocks) tryTake(ctx context.Context, from idSource, w *idWish, draw drawFunc) (ids []int64, drawn <-chan struct{}, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.closed {
		return nil, nil, errIDsClosed
	}
	if b.blocks == nil {
		b.blocks, b.draws = map[idBlockKey]*idBlock{}, map[*idDraw]struct{}{}
	}
	key := idBlockKey{from.space, from.group}
	block := b.blocks[key]
	if block == nil || block.source != from {
		block = &idBlock{source: from, size: minIDBlock}
		b.blocks[key] = block
	}
	ids = block.ids.takeFitting(w, len(block.ids) >= w.choice() || block.last != nil && block.last.err != nil)
	if (ids == nil || len(block.ids) < block.size/2) && block.mayDraw() {
		b.startDraw(ctx, block, min(w.choice(), maxIDBlock), draw)
	}
	if ids != nil {
		return ids, nil, nil
	}
	return nil, block.last.done, block.last.err
}

func (b *idBlock) mayDraw() bool {
	return b.last == nil || !b.last.ended.IsZero() && (b.last.err == nil || time.Since(b.last.ended) >= idRetryPause)
}

// startDraw extends a block, by at least n ids if they can be had. The draw outlives the request that started it.
func (b *idBlocks) startDraw(ctx context.Context, block *idBlock, n int, draw drawFunc) {
	if last := block.last; last != nil && last.err == nil && time.Since(last.ended) < idBlockTime {
		block.size = min(2*block.size, maxIDBlock)
	}
	n = max(n, block.size)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), idDrawTimeout)
	d := &idDraw{cancel: cancel, done: make(chan struct{})}
	block.last, b.draws[d] = d, struct{}{}
	b.drawing.Go(func() {
		defer cancel()
		ids, err := draw(ctx, n)
		b.mu.Lock()
		defer b.mu.Unlock()
		block.ids, d.ended, d.err = append(block.ids, ids...), time.Now(), err
		delete(b.draws, d)
		close(d.done)
	})
}

// discard forgets the blocks of a space, with the ids that their draws in flight bring.
func (b *idBlocks) discard(id space.ID) {
	b.mu.Lock()
	defer b.mu.Unlock()
	maps.DeleteFunc(b.blocks, func(key idBlockKey, _ *idBlock) bool { return key.space == id })
}

// close ends the draws in flight, and waits for them.
func (b *idBlocks) close() {
	b.mu.Lock()
	b.closed = true
	for d := range b.draws {
		d.cancel()
	}
	b.mu.Unlock()
	b.drawing.Wait()
}
