package cluster

import (
	"encoding/binary"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/spacegrid/spacegrid/grid/replica"
)

// ErrDamaged is returned when what a member keeps is damaged and it must not go on
// with it.
var ErrDamaged = errors.New("cluster: damaged data")

// ErrStoreLost is returned by Store.Stored while a store is empty because it took
// the place of a damaged one: what it does not hold may exist nowhere else, so
// nothing may begin anew as if it were all.
var ErrStoreLost = errors.New("cluster: the store was set aside as damaged and is not rebuilt yet")

// memberStorage owns the raft logs and the metadata records in the member's data directory, and
// handles damage to them.
type memberStorage struct {
	*nodeEnv

	storage *replica.LogStorage // nil without a data directory
}

// openStorage opens the logs, after it has checked everything that rests on them. A
// damaged folder is set aside, and the member begins again as one that has nothing
// and takes everything from the others.
func (m *memberStorage) openStorage() error {
	if m.cfg.Dir == "" {
		return nil
	}
	err := m.openLogs()
	if replica.IsDamage(err) {
		err = m.resetDamaged(err)
	}
	return err
}

// logs is where the logs are and how they are kept.
func (m *memberStorage) logs() replica.LogStorageConfig {
	cfg := m.cfg.Logs
	cfg.Dir = filepath.Join(m.cfg.Dir, "log")
	if cfg.Logger == nil {
		cfg.Logger = m.log
	}
	return cfg
}

// openLogs opens the logs if nothing that the member keeps is damaged.
func (m *memberStorage) openLogs() (err error) {
	m.storage, err = replica.OpenCheckedLogStorage(m.logs(), m.snapshotRoot(), metaName)
	return err
}

// resetDamaged sets the damaged folder aside, if there are others to take its content
// from, or if the loss of what they and the store do not have is accepted.
func (m *memberStorage) resetDamaged(damage error) error {
	if !m.hasPeers() && !m.cfg.AcceptLoss {
		return fmt.Errorf("%w: %s: %w: nobody is known to take its content from: restore the folder from a backup, or name other members to join, "+
			"or accept the loss of what the store has not got (AcceptLoss, --accept-loss)", ErrDamaged, m.cfg.Dir, damage)
	}
	aside, err := replica.SetAside(m.logs(), m.cfg.Dir)
	if err != nil {
		return fmt.Errorf("%w: %s: %w: %w", ErrDamaged, m.cfg.Dir, damage, err)
	}
	m.log.Error("the member's logs are damaged; they are set aside, and it takes its content from the others", "folder", m.cfg.Dir, "aside", aside, "err", damage)
	return m.openLogs()
}

// hasPeers reports whether the member is one of several, as far as it can know
// without its logs.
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

// damaged notes that what was read of the logs or snapshots does not verify, so that
// the next start sets them aside, and ends what rests on them. Any other error is
// returned as it is.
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

// snapshotRoot is the folder with a folder for each group's snapshots.
func (m *memberStorage) snapshotRoot() replica.SnapshotStoreConfig {
	cfg := m.cfg.Snapshots
	cfg.Dir = filepath.Join(m.cfg.Dir, "snapshots")
	if cfg.Logger == nil {
		cfg.Logger = m.log
	}
	return cfg
}

// meta returns a record of the member, nil if there is none.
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
