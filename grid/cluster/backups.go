package cluster

import (
	"context"
	"crypto/sha256"
	"errors"
	"slices"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/space"
)

// maxPastZeros limits the earlier zero points that a replica remembers of a partition's clock.
const maxPastZeros = 16

// errRestored makes the bootstrapper read the stores again.
var errRestored = errors.New("the backup has been restored; the cluster is formed from it next")

func (n *localNode) SetBackups(ctx context.Context, before, text string) error {
	return n.decideOrFail(ctx, &control.SetBackups{Before: sha256.Sum256([]byte(before)), Text: text})
}

// backupRestorer is a Store that can be filled from a backup.
type backupRestorer interface {
	// Restorer returns the function that does so, or nil if the member was given no backup.
	Restorer() func(context.Context) error
}

// restoreIfEmpty fills the founder's store from its backup, if no member has data. The others then load
// their partitions from that store, as in any cold start. It returns nil if there is nothing to restore.
func (f bootstrapper) restoreIfEmpty(form *Form) error {
	store, ok := f.cfg.Store.(backupRestorer)
	if !ok || !form.Cluster.IsZero() || store.Restorer() == nil {
		return nil
	}
	f.plane.unformed.Store(new("this member is restoring a backup"))
	if err := store.Restorer()(f.ctx); err != nil {
		return err
	}
	return errRestored
}

// pastZero is the zero point that a partition's clock had for the changes up to a seq. The clock stops
// without a leader, so the current zero point would date those changes too late.
type pastZero struct {
	through space.Seq
	wall    int64
}

// pastZeros returns the earlier zero points for the epochInfo that replaces f at a seq. f may be nil.
func (f *epochInfo) pastZeros(at space.Seq, wall int64) []pastZero {
	if f == nil {
		return nil
	}
	n := len(f.past)
	if f.wall == wall || f.wall == 0 || n > 0 && f.past[n-1].through == at {
		return f.past
	}
	return append(slices.Clone(f.past[max(n+1-maxPastZeros, 0):]), pastZero{at, f.wall})
}

// zeroAt returns the zero point for a change.
func (f *epochInfo) zeroAt(seq space.Seq) int64 {
	for _, z := range f.past {
		if seq <= z.through {
			return z.wall
		}
	}
	return f.wall
}

// sameZero returns the leading changes that share a zero point. changes must not be empty.
func (f *epochInfo) sameZero(changes []space.Change) []space.Change {
	for _, z := range f.past {
		if first := changes[0].Seq; first <= z.through {
			return changes[:min(space.Seq(len(changes)), z.through-first+1)]
		}
	}
	return changes
}
