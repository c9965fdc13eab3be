package folder

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/spacegrid/spacegrid/internal/sys/wake"
)

// grantEvery is how often it is looked whether the database wants to compact more at once;
// mostly it is told before.
const grantEvery = 100 * time.Millisecond

// compactions lets a Pebble compact as much at once as its options allow, but nothing
// before it is open: pebble.Open waits for every compaction that begins meanwhile, some of
// which take seconds. It also starts none while the disk lacks room, since one that fills the
// disk ends the folder.
type compactions struct {
	db    pebble.DBForCompaction
	wake  chan struct{} // one slot
	ended chan struct{}
	loop  sync.WaitGroup

	lacksRoom func() bool // asks the file system
	paused    atomic.Bool // its latest answer

	mu struct {
		sync.Mutex
		begun   bool
		running int
	}
}

var (
	_ pebble.CompactionScheduler   = (*compactions)(nil)
	_ pebble.CompactionGrantHandle = (*compactions)(nil)
)

func newCompactions(lacksRoom func() bool) *compactions {
	return &compactions{wake: make(chan struct{}, 1), ended: make(chan struct{}), lacksRoom: lacksRoom}
}

// begin is called when the database is open.
func (c *compactions) begin() {
	c.paused.Store(c.lacksRoom())
	c.mu.Lock()
	c.mu.begun = true
	c.mu.Unlock()
	c.loop.Go(c.run)
	c.UpdateGetAllowedWithoutPermission()
}

func (c *compactions) run() {
	tick := time.NewTimer(grantEvery)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			tick.Reset(wake.OnBeat(grantEvery))
		case <-c.wake:
		case <-c.ended:
			return
		}
		c.paused.Store(c.lacksRoom())
		for c.take() {
			if wants, _ := c.db.GetWaitingCompaction(); !wants || !c.db.Schedule(c) {
				c.giveBack()
				break
			}
		}
	}
}

// take counts one compaction more, if there may be one.
func (c *compactions) take() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.mu.begun || c.paused.Load() || c.mu.running >= c.db.GetAllowedWithoutPermission() {
		return false
	}
	c.mu.running++
	return true
}

func (c *compactions) giveBack() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.running--
}

// Register implements pebble.CompactionScheduler, as do the next three.
func (c *compactions) Register(_ int, db pebble.DBForCompaction) { c.db = db }

// Unregister is called when the database closes. One that does not open has no loop.
func (c *compactions) Unregister() {
	c.mu.Lock()
	c.mu.begun = false
	c.mu.Unlock()
	close(c.ended)
	c.loop.Wait()
}

// TrySchedule is called with the locks of the database held.
func (c *compactions) TrySchedule() (bool, pebble.CompactionGrantHandle) {
	if !c.take() {
		return false, nil
	}
	return true, c
}

// UpdateGetAllowedWithoutPermission is called when there may be more at once than before.
func (c *compactions) UpdateGetAllowedWithoutPermission() {
	select {
	case c.wake <- struct{}{}:
	default:
	}
}

// Done implements pebble.CompactionGrantHandle. Nobody asks for what else such a handle is
// told.
func (c *compactions) Done() {
	c.giveBack()
	c.UpdateGetAllowedWithoutPermission()
}

// Started implements pebble.CompactionGrantHandle.
func (*compactions) Started() {}

// MeasureCPU implements pebble.CompactionGrantHandle.
func (*compactions) MeasureCPU(pebble.CompactionGoroutineKind) {}

// CumulativeStats implements pebble.CompactionGrantHandle.
func (*compactions) CumulativeStats(pebble.CompactionGrantHandleStats) {}
