package sim

import (
	"context"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

const (
	// syncTime is what a sync of the log takes, so that clients meet what it does not have yet.
	syncTime = 4 * time.Millisecond
	// orphanTime is how long members may take to finish transactions whose callers have died with the
	// power. A query sees a part of one until then.
	orphanTime = 15 * time.Second
)

// syncs makes the syncs of a member's log slow, and lets them stall. It implements errorfs.Injector.
//
// A goroutine that waits for a lock holds up the clock of a simulation. So syncs are quick where they may
// be under one: during elections, and when Pebble is about to begin another file.
type syncs struct {
	disk    vfs.FS
	slow    atomic.Bool
	stalled atomic.Pointer[chan struct{}] // is closed when they go on
}

func (s *syncs) MaybeError(op errorfs.Op) error {
	isSync := op.Kind == errorfs.OpFileSync || op.Kind == errorfs.OpFileSyncData
	if !isSync || !strings.HasPrefix(op.Path, logFolder) || !strings.HasSuffix(op.Path, ".log") {
		return nil
	}
	if file, err := s.disk.Stat(op.Path); err != nil || file.Size() > memTableBytes*5/8 {
		return err
	}
	if s.slow.Load() {
		time.Sleep(syncTime)
	}
	if over := s.stalled.Load(); over != nil {
		<-*over
	}
	return nil
}

func (s *syncs) String() string { return "slow syncs" }

// stall lets no sync end before resume is called, which is safe twice.
func (s *syncs) stall() (resume func()) {
	over := make(chan struct{})
	s.stalled.Store(&over)
	return sync.OnceFunc(func() { close(over) })
}

// rush has some more callers inside the member add elements and look for them, for a second and with
// hardly a pause: most of what the others do goes through the log first.
func (c *crowd) rush(seed uint64) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	var callers sync.WaitGroup
	for i := range uint64(3) {
		callers.Go(func() {
			for rng := rand.New(rand.NewPCG(seed, i)); ctx.Err() == nil; {
				c.addElement(ctx, 0, rng)
				c.findElement(ctx, 0, rng)
				time.Sleep(time.Duration(rng.Int64N(int64(3 * syncTime))))
			}
		})
	}
	c.wg.Go(func() {
		defer cancel()
		callers.Wait()
	})
}

// liveAlone troubles the first member while it is the whole grid, and then lets the others join it.
func (w *world) liveAlone(c *crowd) {
	m := w.members[0]
	rest := func(most time.Duration) { time.Sleep(time.Duration(w.rng.Int64N(int64(most)))) }
	for start := time.Now(); time.Since(start) < w.o.Length; {
		m.life.syncs.slow.Store(true)
		c.rush(w.rng.Uint64())
		rest(time.Second)
		resume := m.life.syncs.stall()
		rest([]time.Duration{50 * time.Millisecond, 3 * time.Second}[w.rng.IntN(2)]) // a busy disk, or one that hangs
		recovers := w.rng.IntN(2) == 0
		if recovers {
			resume()
			if rest(time.Second); w.rng.IntN(2) == 0 {
				continue
			}
		}
		// Clients in the process cannot be cut off: so they give up first, while the disk stands still.
		c.end()
		c.close()
		if recovers {
			w.look() // at what callers have made, and below at what the log makes
		}
		w.crash(m)
		resume()
		w.reached.Note(PowerFailed)
		w.start(m)
		w.ready()
		w.look()
		c.connect()
		c.begin()
	}
	rest(time.Second)
	m.life.syncs.slow.Store(false)
	w.grown = true
	for _, m := range w.members[1:] {
		w.start(m)
	}
	w.ready()
	w.whole()
}
