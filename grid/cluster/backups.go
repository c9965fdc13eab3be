package cluster

import (
	"context"
	"crypto/sha256"
	"errors"

	"github.com/spacegrid/spacegrid/grid/internal/control"
)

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
