package handle

import (
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/typed"
)

const (
	// idWindow is how long a cached id may be given out, and the time over which the demand is measured. So a restore,
	// a revoked right or a new block of the member takes effect within it.
	idWindow = time.Second
	// blocksPerWindow is how many requests a steady demand takes in a window. It also bounds the share of ids that is
	// wasted when the demand ends.
	blocksPerWindow = 16
	maxCachedIDs    = 256
)

// idCache keeps a small block of ids for each space from which a process draws many, so that few ids cost a request. A
// block is sized by the recent demand: a program that draws under 32 ids a second asks for each. The zero value is ready.
type idCache struct {
	mu sync.Mutex
	// version is that of the control state. Any change of it drops all blocks, since it may have changed a table.
	version uint64
	blocks  map[idCacheKey]*cachedIDs
}

type idCacheKey struct {
	space string
	group control.GroupID // that the caller prefers, or 0
	wish  typed.IDWish
}

// idBlock is the rest of the ids that one request has brought.
type idBlock struct {
	ids   []int64
	asked time.Time
}

type cachedIDs struct {
	// next is requested while current still has ids, so that concurrent callers need not ask for one each meanwhile.
	current, next idBlock
	// filling says that a caller is asking for next.
	filling bool
	// taken counts the ids since windowStart, and takenBefore those of the window before it.
	windowStart        time.Time
	taken, takenBefore int
}

// take returns a cached id. If there is none, it returns how many the caller should ask for. A caller that is told to
// ask for more than one must then call fill on the returned block.
func (c *idCache) take(key idCacheKey, version uint64, now time.Time) (id int64, ask int, block *cachedIDs) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.blocks == nil || c.version != version {
		c.blocks, c.version = map[idCacheKey]*cachedIDs{}, version
	}
	if block = c.blocks[key]; block == nil {
		block = &cachedIDs{windowStart: now}
		c.blocks[key] = block
	}

	if age := now.Sub(block.windowStart); age >= 2*idWindow {
		block.windowStart, block.taken, block.takenBefore = now, 0, 0
	} else if age >= idWindow {
		block.windowStart, block.taken, block.takenBefore = now, 0, block.taken
	}
	block.taken++

	for _, b := range []*idBlock{&block.current, &block.next} {
		if now.Sub(b.asked) >= idWindow {
			b.ids = nil
		}
	}
	if len(block.current.ids) == 0 {
		block.current, block.next = block.next, idBlock{}
	}

	ask = min(max(block.taken, block.takenBefore)/blocksPerWindow, maxCachedIDs)
	if left := len(block.current.ids) + len(block.next.ids); ask > 1 && !block.filling && len(block.next.ids) == 0 && left <= ask/2 {
		block.filling = true
		return 0, ask, block
	}
	if len(block.current.ids) == 0 {
		return 0, 1, nil
	}
	id, block.current.ids = block.current.ids[0], block.current.ids[1:]
	return id, 0, nil
}

// fill gives a block the ids that were asked for at a time, and returns the lowest id that it has, for the caller who asked.
// With none, it returns 0, and the demand is measured anew, so that the next callers do not ask for more than the member has.
func (c *idCache) fill(block *cachedIDs, ids []int64, asked time.Time) (id int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	block.filling = false
	if len(ids) == 0 {
		block.taken, block.takenBefore = 0, 0
		return 0
	}
	block.next = idBlock{ids, asked}
	if len(block.current.ids) == 0 {
		block.current, block.next = block.next, idBlock{}
	}
	id, block.current.ids = block.current.ids[0], block.current.ids[1:]
	return id
}
