package membership

import (
	"encoding/binary"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"sync/atomic"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/group"
	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/replica"
)

// ErrDamaged is returned when a member's data is damaged and it is not safe to continue.
var ErrDamaged = errors.New("cluster: damaged data")

// ErrStoreLost is returned by Store.Stored while a store is empty because it replaced a damaged
// one. The missing data may exist nowhere else, so a cold start must not treat the store as
// complete.
var ErrStoreLost = errors.New("cluster: the store was set aside as damaged and is not rebuilt yet")

// Storage owns the raft logs and the metadata records in the member's data directory, and
// handles damage to them.
type Storage struct {
	*Env

	Logs     *replica.LogStorage           // nil without a data directory
	recovery atomic.Pointer[recoveryOrder] // nil unless the member takes part in a recovery
}

// openStorage verifies and opens the logs and snapshots. If they are damaged, it moves them aside,
// and the member starts empty and copies its state from the others.
func (m *Storage) openStorage() error {
	if m.cfg.Dir == "" {
		return nil
	}
	err := m.openLogs()
	if replica.IsDamage(err) {
		err = m.resetDamaged(err)
	}
	if err != nil {
		return err
	}
	return m.resumeRecovery()
}

// LogConfig returns the configuration of the log storage.
func (m *Storage) LogConfig() replica.LogStorageConfig {
	cfg := m.cfg.Logs
	cfg.Dir = filepath.Join(m.cfg.Dir, "log")
	if cfg.Logger == nil {
		cfg.Logger = m.Log
	}
	return cfg
}

// openLogs opens the logs, and fails if they or the snapshots are damaged.
func (m *Storage) openLogs() (err error) {
	m.Logs, err = replica.OpenCheckedLogStorage(m.LogConfig(), m.snapshotRoot(), metaName)
	return err
}

// resetDamaged moves the damaged logs aside and opens empty ones. It refuses unless there are peers
// to recover from, or AcceptLoss allows losing what neither they nor the store have.
func (m *Storage) resetDamaged(damage error) error {
	if !m.hasPeers() && !m.cfg.AcceptLoss {
		return fmt.Errorf("%w: %s: %w: no other member is known to copy its data from: restore the directory from a backup, or name other members to join, "+
			"or accept the loss of what the store has not got (AcceptLoss, --accept-loss)", ErrDamaged, m.cfg.Dir, damage)
	}
	aside, err := replica.SetAside(m.LogConfig(), m.cfg.Dir)
	if err != nil {
		return fmt.Errorf("%w: %s: %w: %w", ErrDamaged, m.cfg.Dir, damage, err)
	}
	m.Log.Error("the member's logs are damaged; they are set aside, and it takes its content from the others", "folder", m.cfg.Dir, "aside", aside, "err", damage)
	return m.openLogs()
}

// hasPeers reports whether the member belongs to a cluster of several, judging by its configuration
// and its store, since its logs are unreadable.
func (m *Storage) hasPeers() bool {
	if m.cfg.Listen == "" {
		return false
	}
	if len(m.cfg.Seeds) > 0 || m.cfg.Expect > 1 {
		return true
	}
	grid, err := m.Stored(m.Ctx)
	return err == nil && slices.ContainsFunc(grid.Members, func(m control.MemberID) bool { return m != grid.Owner })
}

// Damaged handles an error from reading logs or snapshots. If it indicates damage, the storage is
// marked so that the next start moves it aside, and everything that depends on it stops. Other
// errors are returned unchanged.
func (m *Storage) Damaged(err error) error {
	if m.Logs == nil || !replica.IsDamage(err) && !errors.Is(err, group.ErrStoreMoved) {
		return err
	}
	return errors.Join(err, m.Logs.Damaged(err))
}

// Snapshots returns the configuration of a group's snapshot storage.
func (m *Storage) Snapshots(g control.GroupID) replica.SnapshotStoreConfig {
	cfg := m.snapshotRoot()
	cfg.Dir = filepath.Join(cfg.Dir, strconv.Itoa(int(g)))
	return cfg
}

// snapshotRoot returns the configuration for the parent of the groups' snapshot directories.
func (m *Storage) snapshotRoot() replica.SnapshotStoreConfig {
	cfg := m.cfg.Snapshots
	cfg.Dir = filepath.Join(m.cfg.Dir, "snapshots")
	if cfg.Logger == nil {
		cfg.Logger = m.Log
	}
	return cfg
}

// meta returns a metadata record, or nil if it does not exist.
func (m *Storage) meta(name string) ([]byte, error) {
	b, err := m.Logs.Meta(name)
	if errors.Is(err, replica.ErrNoMeta) {
		return nil, nil
	}
	return b, err
}

// KeptNumber returns the number in a metadata record, or otherwise if there is no such record.
func (m *Storage) KeptNumber(name string, otherwise uint64) (uint64, error) {
	b, err := m.meta(name)
	if err != nil || b == nil {
		return otherwise, err
	}
	v, k := binary.Uvarint(b)
	if k != len(b) {
		return 0, &control.CorruptError{What: "record " + name + " of the member"}
	}
	return v, nil
}

// GroupStorage opens the log and snapshot storage of a group: on disk if it is durable and the member has a directory.
func (m *Storage) GroupStorage(g control.GroupID, durable bool) (replica.GroupStorage, error) {
	if m.Logs == nil || !durable {
		return replica.MemoryStorage(replica.MemoryStorageConfig{}, uint32(g))
	}
	return replica.DiskStorage(m.Logs, m.Snapshots(g), uint32(g))
}
