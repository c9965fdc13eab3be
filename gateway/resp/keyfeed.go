package resp

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/service/pubsub"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
	"github.com/spacegrid/spacegrid/internal/sys/wake"
)

const (
	// feedStartTimeout limits how long a command waits for the feed to reach every partition.
	feedStartTimeout = 10 * time.Second
	// feedProbe is the interval and the timeout of the probes by which a member with tracking clients
	// notices that it is cut off from a leader, or lags behind one.
	feedProbe = time.Second
)

var errEventsMissed = fmt.Errorf("%w: the member has fallen behind the changelog", pubsub.ErrMissed)

// keyFeed follows the changelog for the connections of one port, and turns changes into keyspace events
// and invalidations. Every member does that for itself, so neither crosses the network.
//
// Its goroutine exists only while a connection tracks keys or listens to keyspace channels, and it
// follows the changelog only while that is of use. If it has to skip changes, it disconnects the
// listeners and invalidates all caches.
type keyFeed struct {
	grid     *grid.Grid
	bus      *pubsub.Bus
	keyspace pubsub.Keyspace
	changed  wake.Notifier // signals new users, and that live is set

	mu        sync.Mutex
	listeners map[*pubsub.Subscriber]struct{}
	tracked   trackingTable
	databases map[space.ID]int // -1 for other spaces
	live      bool             // every partition is being followed
	cancel    context.CancelFunc
	done      chan struct{} // closed when the goroutine that cancel stops has ended
}

// events returns the grid's setting. It does not block.
func (f *keyFeed) events() eventFlags {
	if f.keyspace == nil {
		return 0
	}
	flags, _ := parseEventFlags(f.keyspace.Events()) // it was validated when it was set
	return flags
}

func (f *keyFeed) trackingCounts() (clients, keys int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.tracked.clients), len(f.tracked.readers)
}

// listen registers a subscriber of keyspace channels, and blocks until it gets their events.
func (f *keyFeed) listen(ctx context.Context, s *pubsub.Subscriber) error {
	f.update(func() {
		if f.listeners == nil {
			f.listeners = map[*pubsub.Subscriber]struct{}{}
		}
		f.listeners[s] = struct{}{}
	})
	return f.awaitLive(ctx)
}

func (f *keyFeed) unlisten(s *pubsub.Subscriber) { f.update(func() { delete(f.listeners, s) }) }

// update changes the feed's users under its lock, and then starts or stops its goroutine.
func (f *keyFeed) update(change func()) {
	f.mu.Lock()
	change()
	var stopping chan struct{}
	switch used := len(f.listeners)+len(f.tracked.clients) > 0; {
	case used && f.cancel == nil:
		ctx, cancel := context.WithCancel(context.Background())
		f.cancel, f.done = cancel, make(chan struct{})
		go f.run(ctx, f.done)
	case !used && f.cancel != nil:
		f.cancel()
		stopping, f.cancel, f.live = f.done, nil, false
	}
	f.mu.Unlock()
	if stopping != nil {
		<-stopping
	}
}

// wanted reports whether changes are of use to anybody. The caller holds mu.
func (f *keyFeed) wanted() bool {
	return len(f.tracked.clients) > 0 || len(f.listeners) > 0 && f.events().on()
}

// awaitLive blocks until the feed follows every partition, unless nobody needs that.
func (f *keyFeed) awaitLive(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, feedStartTimeout)
	defer cancel()
	for f.changed.Notify(); ; {
		changed := f.changed.Changed()
		f.mu.Lock()
		ready := f.live || !f.wanted()
		f.mu.Unlock()
		if ready {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return grid.ErrUnavailable
		}
	}
}

func (f *keyFeed) run(ctx context.Context, done chan struct{}) {
	defer close(done)
	for lost := false; ctx.Err() == nil; {
		users, setting := f.changed.Changed(), f.keyspace.Changed()
		wanted := false
		if f.locked(ctx, func() { wanted = f.wanted() }); !wanted {
			select {
			case <-users:
			case <-setting:
			case <-ctx.Done():
			}
			continue
		}
		if lost = f.follow(ctx, lost); lost {
			f.locked(ctx, f.interrupt)
			backoff.Pause(ctx, backoff.Max)
		}
	}
}

// locked calls do under the lock, unless ctx has ended: the feed may belong to a new goroutine by then.
func (f *keyFeed) locked(ctx context.Context, do func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if ctx.Err() == nil {
		do()
	}
}

// follow passes changes on until they are of no use, and then returns false, or until some are lost.
func (f *keyFeed) follow(ctx context.Context, afterLoss bool) (lost bool) {
	var probing sync.WaitGroup
	defer probing.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	var proof atomic.Pointer[pubsub.CatchUp]
	probing.Go(func() { f.probe(ctx, &proof) })
	ready := func(catchUp pubsub.CatchUp) {
		proof.Store(&catchUp)
		if f.live = true; afterLoss {
			f.tracked.invalidateAll() // of the keys that were read meanwhile
		}
		f.changed.Notify()
	}
	err := f.keyspace.Follow(ctx, func(catchUp pubsub.CatchUp) { f.locked(ctx, func() { ready(catchUp) }) }, func(changes []space.Change) {
		f.locked(ctx, func() {
			if f.apply(changes); !f.wanted() {
				f.live = false
				stop()
			}
		})
	})
	return !errors.Is(err, context.Canceled)
}

// probe invalidates all caches while the feed cannot show that it has the changes of every group. proof is
// nil until every partition is followed.
func (f *keyFeed) probe(ctx context.Context, proof *atomic.Pointer[pubsub.CatchUp]) {
	for backoff.Pause(ctx, feedProbe) {
		tracking := false
		if f.locked(ctx, func() { tracking = len(f.tracked.clients) > 0 }); !tracking {
			continue
		}
		bounded, cancel := context.WithTimeout(ctx, feedProbe)
		if catchUp := proof.Load(); catchUp == nil || (*catchUp)(bounded) != nil {
			f.locked(ctx, f.tracked.invalidateAll)
		}
		cancel()
	}
}

// interrupt tells the feed's users that changes were skipped. The caller holds mu.
func (f *keyFeed) interrupt() {
	if f.live && f.events().on() {
		for s := range f.listeners {
			s.End(errEventsMissed)
		}
	}
	f.live = false
	f.tracked.invalidateAll()
}

// apply passes on some changes of one partition. The caller holds mu.
func (f *keyFeed) apply(changes []space.Change) {
	var flags eventFlags
	if len(f.listeners) > 0 {
		flags = f.events()
	}
	for i := range changes {
		c := &changes[i]
		switch db := f.databaseOf(c); {
		case db < 0, c.Op == space.Defined:
		case c.Op == space.Dropped:
			f.tracked.invalidateAll()
		default:
			f.tracked.changed(db, c)
			if flags.on() {
				publishEvents(f.bus, flags, db, c)
			}
		}
	}
	f.tracked.flushBroadcasts()
}

// databaseOf returns the database of a change, or -1. A new space may be in the changelog before it is in
// this member's control state, so its name is taken from the change that defines it.
func (f *keyFeed) databaseOf(c *space.Change) int {
	if db, ok := f.databases[c.Space]; ok {
		return db
	}
	var name string
	if def, ok := engine.Router(f.grid).State().SpaceByID(c.Space); ok {
		name = def.Name
	} else if def, err := space.DecodeDefinition(c.Value); c.Op == space.Defined && err == nil {
		name = def.Name
	} else {
		return -1
	}
	if f.databases == nil || len(f.databases) > space.MaxSpaces { // some are dropped by now
		f.databases = map[space.ID]int{}
	}
	f.databases[c.Space] = -1
	for db := range Databases {
		if databaseName(db) == name {
			f.databases[c.Space] = db
		}
	}
	return f.databases[c.Space]
}
