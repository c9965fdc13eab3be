package view

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/pending"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/sys/wake"
)

const (
	// DefaultMaxBytes is what a view may take beyond the maximum size of its space, if that has one.
	DefaultMaxBytes = 256 << 20
	// waitTimeout bounds a wait whose context has no deadline, except for the first load.
	waitTimeout = 10 * time.Second
)

// Options configure a view.
type Options struct {
	// Template and Predicate select the entries, as in a space.Op. A filtered view of an eventual
	// space shows committed entries only.
	Template, Predicate []byte
	// MaxBytes makes the view fail when it takes more memory. See [DefaultMaxBytes].
	MaxBytes int64
}

func (o *Options) filtered() bool { return len(o.Template) > 0 || len(o.Predicate) > 0 }

// View is one space in the memory of this process. Its methods are safe for concurrent use.
type View struct {
	set     *Set
	def     space.Definition // as of the opening; what a view depends on never changes
	options Options
	parts   []partition
	bytes   atomic.Int64

	uplink   *uplink   // of a client
	relay    *relay    // of a member's shared view
	eventual *eventual // of the shared view of an eventual space

	ctx context.Context // ends when the view fails or is closed, with the reason as its cause
	// fail ends the view.
	fail     context.CancelCauseFunc
	loaded   atomic.Bool
	advanced wake.Notifier // signals a new position, a proof of freshness, or that the view is loaded
	lastErr  atomic.Pointer[error]

	follower follower
	fresh    freshness
	own      ownWrites
	load     readerLoad
	users    int // guarded by set.mu
}

// partition is what a view has of one partition.
type partition struct {
	mu      sync.RWMutex
	mirror  *space.Mirror // nil until the first snapshot is complete, and after the view has ended
	overlay pending.Overlay
	at      space.Position
	// lastChange is the position of the last snapshot, or of the last item with changes.
	lastChange space.Seq

	seq   atomic.Uint64 // at.Seq, for readers without the lock
	clock atomic.Int64  // the partition's clock when the process clock started, estimated
	// lastItem is when the stream last sent anything about the partition, on the process clock.
	lastItem atomic.Int64
	want     partitionWants
}

func newView(s *Set, def *space.Definition, o Options) *View {
	v := &View{set: s, def: def.Clone(), options: o, parts: make([]partition, s.cfg.Cluster.Partitions())}
	v.ctx, v.fail = context.WithCancelCause(s.ctx)
	v.def.Fields = nil // they may be altered, and the senders of writes have converted them
	v.follower = follower{v: v, indexes: new(def.Clone()), loading: make([]*loading, len(v.parts)), sizes: make([]int64, len(v.parts))}
	v.fresh.init()
	v.load.begin(def)
	whole := def.Mode != space.Partitioned && !o.filtered()
	switch {
	case s.cfg.Member == nil:
		v.uplink = newUplink(v, whole)
	case whole:
		v.relay = newRelay(v)
	}
	if whole && def.Mode == space.Eventual {
		v.eventual = newEventual(v)
	}
	return v
}

// run runs the view's goroutines until it ends, and then frees its memory.
func (v *View) run() {
	var wg sync.WaitGroup
	if v.eventual != nil {
		v.eventual.start(&wg)
	}
	wg.Go(v.follower.run)
	v.probe()
	wg.Wait()
	for i := range v.parts {
		p := &v.parts[i]
		p.mu.Lock()
		p.mirror, p.overlay = nil, pending.Overlay{}
		p.mu.Unlock()
	}
	v.follower.loading = nil
}

// retryable records an error of a background task. It ends the view and returns false if the error
// is permanent: the space is gone, or the user may no longer read it.
func (v *View) retryable(err error) bool {
	if v.ctx.Err() != nil {
		return false
	}
	if errors.Is(err, space.ErrNoSpace) || access.Refused(err) || v.set.cfg.Cluster.Permanent(err) {
		v.fail(err)
		return false
	}
	if err != nil && !errors.Is(err, context.Canceled) {
		v.lastErr.Store(&err)
	}
	return true
}

// Err returns why the view has ended, or nil.
func (v *View) Err() error {
	if v.ctx.Err() == nil {
		return nil
	}
	return context.Cause(v.ctx)
}

// Done returns a channel that is closed when the view has ended.
func (v *View) Done() <-chan struct{} { return v.ctx.Done() }

// Name returns the name of the space.
func (v *View) Name() string { return v.def.Name }

// Loaded reports whether the view has its content, and has not ended.
func (v *View) Loaded() bool { return v.loaded.Load() && v.ctx.Err() == nil }

func (v *View) awaitLoaded(ctx context.Context) error {
	return v.await(ctx, "is not loaded yet", v.loaded.Load)
}

// await blocks until done returns true. It checks again whenever the view has advanced.
func (v *View) await(ctx context.Context, what string, done func() bool) error {
	for {
		advanced := v.advanced.Changed()
		if err := v.Err(); err != nil || done() {
			return err
		}
		select {
		case <-advanced:
		case <-v.ctx.Done():
		case <-ctx.Done():
			return v.errWaited(ctx, what)
		}
	}
}

func (v *View) errWaited(ctx context.Context, what string) error {
	err := fmt.Errorf("%w: the view of space %q %s: %w", v.set.cfg.Unavailable, v.def.Name, what, context.Cause(ctx))
	if last := v.lastErr.Load(); last != nil {
		return fmt.Errorf("%w (last error: %s)", err, (*last).Error())
	}
	return err
}

// bounded applies waitTimeout to a context without a deadline.
func bounded(ctx context.Context) (context.Context, context.CancelFunc) {
	if _, ok := ctx.Deadline(); ok {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, waitTimeout)
}

// ready waits for a view that a member has opened by itself and is still loading.
func (v *View) ready(ctx context.Context) error {
	if v.loaded.Load() {
		return nil
	}
	ctx, cancel := bounded(ctx)
	defer cancel()
	return v.awaitLoaded(ctx)
}

// maxBytes returns the size at which the view fails, or 0 if it never does.
func (v *View) maxBytes() int64 {
	if v.relay != nil {
		return 0 // leaders keep the space below its maximum size
	}
	return cmp.Or(v.options.MaxBytes, v.sizeLimit()+DefaultMaxBytes)
}

// sizeLimit returns the current maximum size of the space, or 0.
func (v *View) sizeLimit() int64 {
	if def, err := v.set.cfg.Cluster.Space(v.def.ID); err == nil {
		return def.SizeLimit()
	}
	return v.def.SizeLimit()
}
