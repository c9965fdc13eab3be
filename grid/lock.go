package grid

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"os"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/locks"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/access"
)

// ErrLockHeld means that a lock was not acquired, because others hold it or wait for it.
var ErrLockHeld = locks.ErrHeld

// LockOptions configure [Grid.Lock].
type LockOptions struct {
	// Lease is how long the lock outlives a holder that stops renewing it: 100 ms to 24 hours. 0 means
	// 15 seconds. A failover that takes longer than about half of it costs the holder its lock.
	Lease time.Duration
	// Permits makes the lock a semaphore that admits so many holders, up to 1024. 0 means 1. If callers
	// differ, no holder shares the lock with more holders than it has asked for.
	Permits int
	// Value describes the holder to [Grid.LockHolders] and [Grid.Leader], in at most 1 KiB. The default
	// is the host name and the process id.
	Value string
	// Wait limits the time in the queue. 0 waits until the context ends.
	Wait time.Duration
	// Manual leaves renewals to the caller: see [Grid.RenewLock]. The lock then outlives the handle,
	// and its Context has always ended.
	Manual bool
}

// Lock is a held lock, a permit of a semaphore, or a leadership. It is safe for concurrent use.
type Lock struct {
	Name string
	// ID identifies this acquisition. With Name it is enough to renew, release or check the lock from
	// any process.
	ID string
	// Token is the fencing token. Each holder of a name has a greater one than all holders before it,
	// also across failovers and cold starts. A holder can be paused past its lease without noticing,
	// so send the token with writes to other systems, and have them refuse one that is lower than the
	// highest that they have seen.
	Token uint64

	hold *locks.Hold
}

// Lock acquires the lock of a name, which has 1 to 256 bytes. It blocks until the lock is free, and
// callers get it in the order of their arrival. It returns ErrLockHeld after LockOptions.Wait, and
// the cause of ctx if that ends first. ctx has no effect on the lock once Lock has returned.
//
// The lock is renewed in the background until [Lock.Unlock]. It is not reentrant. In a secured grid
// it needs the right write:spacegrid.locks, or that right for a prefix of the name.
func (g *Grid) Lock(ctx context.Context, name string, o LockOptions) (*Lock, error) {
	return g.acquireLock(ctx, name, o, false)
}

// TryLock is [Grid.Lock] without waiting: it returns ErrLockHeld if others hold the lock, or are
// acquiring it at the same moment. It ignores LockOptions.Wait.
func (g *Grid) TryLock(ctx context.Context, name string, o LockOptions) (*Lock, error) {
	return g.acquireLock(ctx, name, o, true)
}

func (g *Grid) acquireLock(ctx context.Context, name string, o LockOptions, try bool) (*Lock, error) {
	if g == nil {
		return nil, errNoGrid
	}
	if o.Value == "" {
		o.Value = processName()
	}
	h, err := g.lockClient().Acquire(ctx, name, locks.Options(o), try)
	if err != nil {
		return nil, err
	}
	return &Lock{Name: name, ID: h.ID, Token: h.Token, hold: h}, nil
}

var processName = sync.OnceValue(func() string {
	host, _ := os.Hostname() // the process id alone will do
	return fmt.Sprintf("%s/%d", host, os.Getpid())
})

// Context returns a context for the work that the lock protects. It ends a tenth of the lease before
// another caller can get the lock, if renewals fail; [context.Cause] then matches ErrFenced. It also
// ends with Unlock and with [Grid.Close], which leaves the lock to expire. If another process
// releases the lock by its ID, the context ends at the next renewal.
func (l *Lock) Context() context.Context { return l.hold.Context }

// Unlock releases the lock, even if ctx has ended. ErrFenced means that it was already lost or
// released. After any other error the lock expires with its lease.
func (l *Lock) Unlock(ctx context.Context) error { return l.hold.Release(ctx) }

// RenewLock makes a lock last for lease from now; 0 means 15 seconds. It returns ErrFenced if the
// lock was lost or released.
func (g *Grid) RenewLock(ctx context.Context, name, id string, lease time.Duration) error {
	return g.lockClient().Renew(ctx, name, id, lease)
}

// Unlock releases a lock by its name and ID. It returns ErrFenced if the lock was already lost or
// released.
func (g *Grid) Unlock(ctx context.Context, name, id string) error {
	return g.lockClient().Release(ctx, name, id)
}

// LockHolders returns the LockOptions.Value of each holder of a lock, oldest first.
func (g *Grid) LockHolders(ctx context.Context, name string) ([]string, error) {
	if g == nil {
		return nil, errNoGrid
	}
	return g.lockClient().Holders(ctx, name)
}

// Campaign blocks until the caller is the leader of an election, which is the holder of the lock of
// that name. value tells others who leads, for example an address. Lead until [Lock.Context] ends,
// and resign with [Lock.Unlock]. The Value and Permits of o are ignored.
func (g *Grid) Campaign(ctx context.Context, name, value string, o LockOptions) (*Lock, error) {
	o.Value, o.Permits = value, 1
	return g.Lock(ctx, name, o)
}

// Leader returns the value of an election's leader, or "" if there is none. A leader that has died
// is reported until its lease ends.
func (g *Grid) Leader(ctx context.Context, name string) (string, error) {
	return g.lockClient().Leader(ctx, name)
}

// ObserveLeader yields the current result of [Grid.Leader], and then blocks for each different one.
// It may skip a leader whose term was short. Once it has yielded a result it waits out failovers and
// outages. Any other error, including the end of ctx, ends the iteration.
func (g *Grid) ObserveLeader(ctx context.Context, name string) iter.Seq2[string, error] {
	return g.lockClient().Observe(ctx, name)
}

// Holds makes the transaction depend on a lock, given by its [Lock] Name and ID: it commits only
// while that acquisition lasts. Holds returns ErrFenced if the lock was lost or released; return
// that error. A lock belongs to the partition of the key that equals its name, so with several
// raft groups, a handler that holds it may have to commit across them.
func (tx *Tx) Holds(name, id string) error {
	key, err := locks.Key(name, id)
	if err != nil {
		return err
	}
	e, err := tx.read(access.LockSpace, key, false)
	if errors.Is(err, ErrNotFound) || errors.Is(err, ErrNoSpace) {
		return locks.Lost(name)
	}
	if err != nil || tx.source.asGrid() == nil || tx.source.level() < space.LevelStructures {
		return err
	}
	// Each renewal gives the ticket a new version. Validate its content instead, so that a
	// transaction may take longer than the time between two renewals.
	x, err := tx.touch(access.LockSpace, key)
	if err == nil && x.content == nil && !x.written {
		x.kind, x.content = e.Kind, space.Fingerprint(e.Value)
	}
	return err
}

// lazyLocks is the lock client of a handle, which its first use creates.
type lazyLocks struct {
	once   sync.Once
	client *locks.Client
}

func (g *Grid) lockClient() *locks.Client {
	g.locks.once.Do(func() {
		g.locks.client = locks.New(g.router, func(ctx context.Context) (space.ID, error) {
			return g.openOnUse(ctx, access.LockSpace, access.LockDefinition)
		})
	})
	return g.locks.client
}

// openOnUse returns the id of a system space, and creates the space if it does not exist.
func (g *Grid) openOnUse(ctx context.Context, name string, definition func() space.Definition) (space.ID, error) {
	if g.closed.Load() {
		return 0, ErrClosed
	}
	if def, ok := g.router.State().Space(name); ok {
		return def.ID, nil
	}
	def, err := g.CreateSpace(ctx, definition())
	return def.ID, err
}
