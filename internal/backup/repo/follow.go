package repo

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"time"

	"github.com/spacegrid/spacegrid/internal/backup"
	"github.com/spacegrid/spacegrid/internal/disk/store"
)

// relistEvery is how long a follower waits for the next object before it lists the log. That finds an object which is missing.
const relistEvery = 10 * time.Second

// ErrBegun means that a follower's site is the primary, and has been serving. Its state at the promotion is out of date.
var ErrBegun = errors.New("backup: this site is already the primary")

// Follower is a restore that keeps running: it keeps a store at the last mark of a log, until its site is promoted. One
// goroutine uses it. It keeps nothing over a restart, and then begins with the newest snapshot.
//
// Every follower ends with the same positions as a restore of the promotion's object, whichever snapshot it began with. So
// all members of the site can load their own stores.
type Follower struct {
	r     *Repository
	store *store.Store
	site  string

	head   Head      // the newest that is known
	listed time.Time // when that was last confirmed
	// x and cut are nil unless the store holds the span up to the log object next.
	x    *replay
	cut  *cutter
	next uint64
	// until and last are those of the last mark that has been applied.
	until time.Time
	last  uint64
	// complete is Primary.Until as of that mark.
	complete time.Time
}

// Follow returns a follower for a store, whose partitions it replaces. It reads nothing yet.
func (r *Repository) Follow(s *store.Store, site string) *Follower {
	return &Follower{r: r, store: s, site: site}
}

// Applied returns a time before which the store has every acknowledged write, or the zero time while it holds no complete state.
func (f *Follower) Applied() time.Time {
	if f.x == nil {
		return time.Time{}
	}
	return f.complete
}

// Head returns the newest header that the follower has read.
func (f *Follower) Head() *Head { return &f.head }

// Account returns the metadata of the state so far, or nil. It is valid until the next Poll.
func (f *Follower) Account() *backup.Account {
	if f.x == nil {
		return nil
	}
	return f.x.account
}

// Poll applies what the log has gained, and reports whether the site has been promoted and Finish is due. It blocks for as long
// as that takes, which may be a whole restore. It can be called again after any error but ErrBegun.
func (f *Follower) Poll(ctx context.Context) (promoted bool, err error) {
	for {
		if f.x == nil || time.Since(f.listed) > relistEvery {
			if err := f.list(ctx); err != nil {
				return false, err
			}
		}
		if err := f.reach(ctx); err != nil {
			return false, err
		}
		if f.head.Primary.Site == f.site {
			return true, nil
		}
		switch o, err := f.r.log(ctx, f.head.Number+1); {
		case errors.Is(err, fs.ErrNotExist):
			return false, nil
		case err != nil:
			return false, err
		default:
			if err := f.take(ctx, o); err != nil {
				return false, err
			}
		}
	}
}

// list finds the newest object.
func (f *Follower) list(ctx context.Context) error {
	head, err := f.r.Head(ctx)
	if err != nil {
		return err
	}
	if head.Number < f.head.Number {
		f.x = nil // objects were deleted, and their numbers will be used again
	}
	f.head, f.listed = head, time.Now()
	return nil
}

// take applies the object that follows the head.
func (f *Follower) take(ctx context.Context, o *logObject) error {
	f.head, f.listed = o.Head, time.Now()
	// The objects of an open span that has no snapshot yet are not those of the store's span.
	if !f.continues() || f.next != o.Number || o.Spans.Restorable().Open() == nil {
		return nil
	}
	if f.r.holdsTooMuch(f.cut, o) {
		return nil // reach reads it again when its mark is there
	}
	return f.apply(ctx, o)
}

// continues reports whether the log leads from the store's state to the end of the last span.
func (f *Follower) continues() bool {
	spans := f.head.Spans.Restorable()
	if f.x == nil || len(spans) == 0 {
		return false
	}
	span := &spans[len(spans)-1]
	if span.Last == f.last {
		return span.Until.Equal(f.until) && f.cut.next == nil // otherwise the store has changes of a mark that is lost
	}
	return span.Last > f.last && span.Snapshots[0].Log <= f.last
}

// reach brings the store to the end of the last span, from where it is or from the newest snapshot.
func (f *Follower) reach(ctx context.Context) error {
	spans := f.head.Spans.Restorable()
	switch {
	case len(spans) == 0:
		return fmt.Errorf("%w in %s (check the URL)", ErrNoBackup, f.r.Place)
	case f.head.Primary.Site == "":
		return ErrNoSite
	case f.head.Primary.Site == f.site && f.head.Begun():
		return ErrBegun
	}
	span := &spans[len(spans)-1]
	if span.Last == f.last && f.continues() {
		return nil
	}
	if !f.continues() {
		if err := f.load(ctx, span.Snapshots[len(span.Snapshots)-1]); err != nil {
			return err
		}
	}
	for o, err := range f.r.logs(ctx, f.next, span.Last) {
		if err == nil {
			err = f.r.lookAhead(ctx, f.cut, o, span.Last)
		}
		if err == nil {
			err = f.apply(ctx, o)
		}
		if errors.Is(err, backup.ErrDamaged) && span.Snapshots[len(span.Snapshots)-1].Log > f.next {
			f.x = nil // a later snapshot does not need the object
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// load replaces the store's partitions by a snapshot.
func (f *Follower) load(ctx context.Context, from Snapshot) error {
	f.x = nil
	if err := backup.Discard(f.store); err != nil {
		return err
	}
	x, err := f.r.loadSnapshot(ctx, f.store, from)
	if err != nil {
		return err
	}
	f.x, f.cut, f.next, f.until, f.last = x, newCutter(x.index, math.MaxInt64, x.adder(context.WithoutCancel(ctx))), from.Log, from.At, from.Log-1
	if f.complete = from.Taken(); f.head.Primary.Until.Before(f.complete) {
		f.complete = f.head.Primary.Until
	}
	return nil
}

// apply passes the next object to the cutter, and writes the changes of its mark. After an error the state is void.
func (f *Follower) apply(ctx context.Context, o *logObject) (err error) {
	if err = f.cut.object(&o.Head, o.sections); err != nil {
		err = f.r.damaged(logName(o.Number), err.Error())
	} else if err = f.x.passed(ctx, o, o.Mark != nil); err == nil && o.Mark != nil {
		if f.until, f.last = o.Mark.At, o.Number; !o.Primary.Until.IsZero() {
			f.complete = o.Primary.Until
		}
		err = errors.Join(f.x.flush(ctx), f.x.updateAccount())
	}
	if f.next = o.Number + 1; err != nil {
		f.x = nil
	}
	return err
}

// Finish completes the begun transactions, and makes the store one from which a member of the new primary starts. now is the
// time up to which leases have run. Poll must have reported the promotion.
func (f *Follower) Finish(ctx context.Context, now time.Time) error {
	x, p := f.x, f.head.Primary
	f.x = nil
	if err := f.cut.finish(); err != nil {
		return f.r.damaged(logName(f.last), err.Error())
	}
	if err := errors.Join(x.flush(ctx), x.updateAccount()); err != nil {
		return err
	}
	account, err := x.account.ForPromotion(backup.Promoted{Site: p.Site, Generation: p.Generation, Fork: p.Promotion.Fork, Planned: p.Promotion.Planned})
	if err != nil {
		return err
	}
	claims, err := f.r.claimsOf(ctx, &p.Promotion, x)
	if err != nil {
		return err
	}
	if err := errors.Join(x.end(forksOf(f.cut, x.index), claims, now), x.leaveClocks()); err != nil {
		return err
	}
	return f.store.SetMeta(store.MetaCluster, account)
}

// log reads one log object. It fails with fs.ErrNotExist if there is none.
func (r *Repository) log(ctx context.Context, number uint64) (*logObject, error) {
	name := logName(number)
	b, err := r.bucket.Get(ctx, name)
	if err != nil {
		return nil, fmt.Errorf("backup: read %s/%s: %w", r.Place, name, err)
	}
	var o logObject
	if b, err = r.unseal(name, b); err == nil {
		o.Head, o.sections, err = r.decodeLog(number, b)
	}
	return &o, err
}
