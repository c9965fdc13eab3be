package assembly

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/internal/backups"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/backup"
	"github.com/spacegrid/spacegrid/internal/disk/store"
	"github.com/spacegrid/spacegrid/internal/sys/seal"
)

// errRestoring keeps another member from forming the cluster meanwhile.
var errRestoring = fmt.Errorf("%w: it is restoring a backup", cluster.ErrUnavailable)

// StartBackups lets the member host backups and answer requests about them. It sets c.Node, c.Account and c.Applied.
func (m *Member) StartBackups(c backups.Config) {
	c.Node, c.Account, c.Applied = m.Node, m.sinks.backupAccount, m.applied
	m.sinks.backups.Store(backups.Start(c))
	m.Node.Connectors().Register(m.sinks.catchUps)
}

// applied returns the last change of each partition that the member has a replica of, or nil if it has no store.
func (m *Member) applied() map[space.PartitionID]space.Seq {
	if m.record == nil {
		return nil
	}
	last, partitions := map[space.PartitionID]space.Seq{}, m.record.pump.Status().Partitions
	for i := range partitions {
		last[partitions[i].Partition] = partitions[i].Last
	}
	return last
}

func (s *sinks) operateBackups(ctx context.Context, request []byte) ([]byte, error) {
	if m := s.backups.Load(); m != nil {
		return m.Operate(ctx, request)
	}
	return nil, cluster.ErrUnavailable
}

// CheckLevel refuses a level that a standby site does not know.
func (s *sinks) CheckLevel(ctx context.Context, level space.Level) error {
	if m := s.backups.Load(); m != nil {
		return m.CheckLevel(ctx, level)
	}
	return cluster.ErrUnavailable
}

// checkUnsealed fails while another site may be feeding the sinks.
func (s *sinks) checkUnsealed() error {
	node := s.node.Load()
	if node == nil {
		return cluster.ErrUnavailable
	}
	if refusal := node.Monitor().Seal.State().Refusal(seal.Feed); refusal != nil {
		return errors.New("grid: the sink is not fed, because " + refusal.Why)
	}
	return nil
}

// storeRestore is the restore of a backup into the store of a running member.
type storeRestore struct {
	fill    func(context.Context, *store.Store) error // nil: there is no backup to restore
	running atomic.Bool
}

// Restorer returns the function that fills the empty store from a backup, or nil if there is none.
func (r *record) Restorer() func(context.Context) error {
	if r.restore.fill == nil {
		return nil
	}
	return func(ctx context.Context) error {
		r.restore.running.Store(true)
		defer r.restore.running.Store(false)
		if err := backup.Discard(r.store); err != nil {
			return err
		}
		return errors.Join(r.restore.fill(ctx, r.store), r.discardRestore())
	}
}

// noteIgnoredRestore says that a backup is not restored, if the store already belongs to a cluster.
func (r *record) noteIgnoredRestore(log *slog.Logger) {
	if r.restore.fill == nil {
		return
	}
	if g, err := r.account(); err == nil && !g.Cluster.IsZero() {
		log.Info("the data directory has data, so --restore-from and --restore-to are ignored; to restore, start all members with empty directories")
	}
}

// discardRestore removes the partitions of a restore that failed or was interrupted.
func (r *record) discardRestore() error {
	account, err := r.store.Meta(store.MetaCluster)
	if errors.Is(err, store.ErrNoMeta) || err == nil && string(account) != backup.Unfinished {
		return nil
	}
	if err != nil {
		return err
	}
	return backup.Discard(r.store)
}
