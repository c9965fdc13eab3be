package cluster

import (
	"encoding/binary"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"sync/atomic"

	"github.com/spacegrid/spacegrid/grid/internal/replica"
)

// ErrDamaged is returned when a member's data is damaged and it is not safe to continue.
var ErrDamaged = errors.New("cluster: damaged data")

// ErrStoreLost is returned by Store.Stored while a store is empty because it replaced a damaged
// one. The missing data may exist nowhere else, so a cold start must not treat the store as
// complete.
var ErrStoreLost = errors.New("cluster: the store was set aside as damaged and is not rebuilt yet")

// memberStorage owns the raft logs and the metadata records in the member's data directory, and
// handles damage to them.
type memberStorage struct {
	*nodeEnv

	storage  *replica.LogStorage           // nil without a data directory
	recovery atomic.Pointer[recoveryOrder] // nil unless the member takes part in a recovery
}

// openStorage verifies and opens the logs and snapshots. If they are damaged, it moves them aside,
// and the member starts empty and copies its state from the others.
func (m *memberStorage) openStorage() error {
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

// logs returns the configuration of the log storage.
func (m *memberStorage) logs() replica.LogStorageConfig {
	cfg := m.cfg.Logs
	cfg.Dir = filepath.Join(m.cfg.Dir, "log")
	if cfg.Logger == nil {
		cfg.Logger = m.log
	}
	return cfg
}

// openLogs opens the logs, and fails if they or the snapshots are damaged.
func (m *memberStorage) openLogs() (err error) {
	m.storage, err = replica.OpenCheckedLogStorage(m.logs(), m.snapshotRoot(), metaName)
	return err
}

// resetDamaged moves the damaged logs aside and opens empty ones. It refuses unless there are peers
// to recover from, or AcceptLoss allows losing what neither they nor the store have.
func (m *memberStorage) resetDamaged(damage error) error {
	if !m.hasPeers() && !m.cfg.AcceptLoss {
		return fmt.Errorf("%w: %s: %w: no other member is known to copy its data from: restore the directory from a backup, or name other members to join, "+
			"or accept the loss of what the store has not got (AcceptLoss, --accept-loss)", ErrDamaged, m.cfg.Dir, damage)
	}
	aside, err := replica.SetAside(m.logs(), m.cfg.Dir)
	if err != nil {
		return fmt.Errorf("%w: %s: %w: %w", ErrDamaged, m.cfg.Dir, damage, err)
	}
	m.log.Error("the member's logs are damaged; they are set aside, and it takes its content from the others", "folder", m.cfg.Dir, "aside", aside, "err", damage)
	return m.openLogs()
}

// hasPeers reports whether the member belongs to a cluster of several, judging by its configuration
// and its store, since its logs are unreadable.
func (m *memberStorage) hasPeers() bool {
	if m.cfg.Listen == "" {
		return false
	}
	if len(m.cfg.Seeds) > 0 || m.cfg.Expect > 1 {
		return true
	}
	grid, err := m.stored(m.ctx)
	return err == nil && slices.ContainsFunc(grid.Members, func(m MemberID) bool { return m != grid.Owner })
}

// damaged handles an error from reading logs or snapshots. If it indicates damage, the storage is
// marked so that the next start moves it aside, and everything that depends on it stops. Other
// errors are returned unchanged.
func (m *memberStorage) damaged(err error) error {
	if m.storage == nil || !replica.IsDamage(err) && !errors.Is(err, ErrStoreMoved) {
		return err
	}
	return errors.Join(err, m.storage.Damaged(err))
}

func (m *memberStorage) snapshots(g GroupID) replica.SnapshotStoreConfig {
	cfg := m.snapshotRoot()
	cfg.Dir = filepath.Join(cfg.Dir, strconv.Itoa(int(g)))
	return cfg
}

// snapshotRoot returns the configuration for the parent of the groups' snapshot directories.
func (m *memberStorage) snapshotRoot() replica.SnapshotStoreConfig {
	cfg := m.cfg.Snapshots
	cfg.Dir = filepath.Join(m.cfg.Dir, "snapshots")
	if cfg.Logger == nil {
		cfg.Logger = m.log
	}
	return cfg
}

// meta returns a metadata record, or nil if it does not exist.
func (m *memberStorage) meta(name string) ([]byte, error) {
	b, err := m.storage.Meta(name)
	if errors.Is(err, replica.ErrNoMeta) {
		return nil, nil
	}
	return b, err
}

func (m *memberStorage) keptNumber(name string, otherwise uint64) (uint64, error) {
	b, err := m.meta(name)
	if err != nil || b == nil {
		return otherwise, err
	}
	v, k := binary.Uvarint(b)
	if k != len(b) {
		return 0, &CorruptError{What: "record " + name + " of the member"}
	}
	return v, nil
}
