package repo

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/backup"
)

// promoteTries limits how often a promotion loses its number to an object of the old primary.
const promoteTries = 100

// maxFailovers limits the earlier promotions that a log object lists.
const maxFailovers = 16

// ErrNoSite means that a backup was added without a site, so its grid would not notice a promotion.
var ErrNoSite = errors.New("backup: the backup has no site (at the primary, repeat spacegrid backup add with --site NAME)")

// ErrRemoved means that the primary has removed the backup, and so would not notice a promotion.
var ErrRemoved = errors.New("backup: the primary has removed this backup, and would serve on beside a promoted site (add it again there; if that site is gone, use --restore-from)")

// Primary names the site that may write the log, and serve clients. It is zero for a backup without sites.
type Primary struct {
	Site string `json:"site"`
	// Generation rises by one with each promotion. It alone tells whether a site has been replaced, since sites take turns.
	Generation uint64 `json:"generation"`
	// MaxLag is how long the primary goes on without storing an object. With 0 it has no limit.
	MaxLag time.Duration `json:"max_lag_ns,omitempty"`
	// Promotion began the generation. It is zero in the first.
	Promotion Promotion `json:"promotion,omitzero"`
	// Earlier are the unplanned promotions before that one, oldest first. It is copied on write.
	Earlier []Promotion `json:"earlier,omitempty"`
	// Until is a time before which every acknowledged write can be restored. A mark's own time is taken after its cut, and so a
	// little too late for that.
	Until time.Time `json:"until,omitzero"`
	// Level is that of the grid.
	Level space.Level `json:"level,omitempty"`
	// Removed says that the site no longer has the backup.
	Removed bool `json:"removed,omitempty"`
}

// Failovers returns the last unplanned promotions, oldest first.
func (p *Primary) Failovers() []Promotion {
	all := slices.Clone(p.Earlier)
	if p.Promotion.From != "" && !p.Promotion.Planned {
		all = append(all, p.Promotion)
	}
	return all[max(0, len(all)-maxFailovers):]
}

// Ending returns the promotion that has ended a generation, if that is the last promotion or one of the Failovers.
func (p *Primary) Ending(generation uint64) (Promotion, bool) {
	all := append(p.Failovers(), p.Promotion)
	if i := slices.IndexFunc(all, func(x Promotion) bool { return x.From != "" && x.Generation == generation }); i >= 0 {
		return all[i], true
	}
	return Promotion{}, false
}

// Promotion is the change from one primary to the next.
type Promotion struct {
	// From is the old primary, and Generation the one that has ended.
	From       string `json:"from"`
	Generation uint64 `json:"generation"`
	// Until is the old primary's.
	Until time.Time `json:"until"`
	// Wait is how long the old primary may go on serving after the promotion, if it has a limit.
	Wait time.Duration `json:"wait_ns,omitempty"`
	// Fork is the state that the new primary begins with. Its Head is the object that records the promotion.
	Fork backup.Point `json:"fork"`
	// Planned says that the old primary has stopped serving before the fork, so that nothing is lost.
	Planned bool `json:"planned,omitempty"`
}

// Tail names the writes that the old primary has acknowledged after the fork.
func (p *Promotion) Tail() TailID { return TailID{Cluster: p.Fork.Cluster, Generation: p.Generation} }

// ReplacedError says that a log has a later generation than the caller expects.
type ReplacedError struct{ By Primary }

func (e *ReplacedError) Error() string {
	return fmt.Sprintf("backup: site %s has been promoted, and is the primary in generation %d", e.By.Site, e.By.Generation)
}

// Promote makes a site the primary that follows a generation, and returns the head that says so. One conditional put decides
// between concurrent promotions and fences the old writer. The loser gets a *ReplacedError. If the site is already the
// primary of the next generation, Promote succeeds without a put, so it can be repeated after any error.
func (r *Repository) Promote(ctx context.Context, site string, generation uint64) (Head, error) {
	for try := 1; ; try++ {
		head, err := r.Head(ctx)
		switch now := head.Primary; {
		case err != nil:
			return head, err
		case len(head.Spans.Restorable()) == 0:
			return head, fmt.Errorf("%w in %s (check the URL)", ErrNoBackup, r.Place)
		case now.Site == "":
			return head, ErrNoSite
		case now.Removed:
			return head, ErrRemoved
		case now.Site == site && now.Generation <= generation+1:
			return head, nil
		case now.Generation != generation:
			return head, &ReplacedError{now}
		}
		w := r.Append(head, head.Cluster, head.Term)
		if err = w.Promote(ctx, site, false); !errors.Is(err, fs.ErrExist) || try == promoteTries {
			return w.head, err
		}
	}
}

// BeginLog writes an object without a span if the log is empty.
func (r *Repository) BeginLog(ctx context.Context, cluster string, p Primary) error {
	if written, err := r.HasLog(ctx); err != nil || written {
		return err
	}
	if err := r.Append(Head{Primary: p}, cluster, 0).commit(ctx, nil); !errors.Is(err, fs.ErrExist) {
		return err
	}
	return nil
}

// NoteRemoved sets Removed for a generation of a cluster, with a term that stops its last writer. It does nothing to a log that is
// not that cluster's, and returns a *ReplacedError if a promotion has come first.
func (r *Repository) NoteRemoved(ctx context.Context, of TailID) error {
	for try := 1; ; try++ {
		head, err := r.Head(ctx)
		switch {
		case err != nil, head.Cluster != of.Cluster, head.Primary.Site == "":
			return err
		case head.Primary.Generation > of.Generation:
			return &ReplacedError{head.Primary}
		}
		head.Primary.Removed = true
		if err := r.Append(head, head.Cluster, head.Term+1).commit(ctx, nil); !errors.Is(err, fs.ErrExist) || try == promoteTries {
			return err
		}
	}
}

// Primary returns the site in whose name the writer appends.
func (w *Writer) Primary() Primary { return w.head.Primary }

// SetPrimary names the writer's site in the next objects.
func (w *Writer) SetPrimary(p Primary) { w.head.Primary = p }

// Promote ends the log of this generation at its last mark, and hands it to another site. The catalog must have a snapshot.
// Discard the writer afterwards.
func (w *Writer) Promote(ctx context.Context, site string, planned bool) error {
	old, spans := w.head.Primary, w.head.Spans.Restorable()
	fork := backup.Point{Cluster: w.head.Cluster, Head: w.head.Number + 1, At: spans[len(spans)-1].Until}
	next := old
	next.Site, next.Generation, next.Earlier = site, old.Generation+1, old.Failovers()
	if next.Promotion = (Promotion{From: old.Site, Generation: old.Generation, Until: old.Until, Fork: fork, Planned: planned}); !planned {
		next.Promotion.Wait = old.MaxLag
	}
	w.head.Primary = next
	if w.head.Spans.Open() == nil {
		return w.commit(ctx, nil)
	}
	return w.End(ctx, "site "+site+" was promoted", nil)
}

// Begun reports whether the primary has made a state of its own restorable.
func (h *Head) Begun() bool {
	spans := h.Spans.Restorable()
	return len(spans) > 0 && spans[len(spans)-1].Last > h.Primary.Promotion.Fork.Head
}

// HasLog reports whether the bucket has any log object, with one short listing.
func (r *Repository) HasLog(ctx context.Context) (bool, error) {
	dirs, err := r.numbers(ctx, logDir)
	return len(dirs) > 0, err
}
