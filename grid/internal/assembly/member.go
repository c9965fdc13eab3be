package assembly

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/internal/backup/schedule"
	"github.com/spacegrid/spacegrid/internal/disk/folder"
	"github.com/spacegrid/spacegrid/internal/disk/store"
	"github.com/spacegrid/spacegrid/internal/sys/budget"
)

// Folders of a member inside of its data directory.
const (
	LogDir   = "raft"  // logs, votes, snapshots: gone with them is what the store has not got
	storeDir = "store" // the member's record of its partitions
)

// Config is what a member needs beside its node. The fields are those of grid.Config.
type Config struct {
	Dir        string
	AcceptLoss bool
	Sinks      map[string]SinkKind
	Alarms     datapump.AlarmLimits
	Logger     *slog.Logger
	OnFatal    func(error)
	Backups    schedule.Hooks
}

// Member is a node with its store and the pumps of its sinks.
type Member struct {
	Node *cluster.Node

	record *record // nil: nothing is kept
	sinks  *sinks
}

// Open opens the store, if there is a folder, and starts a node that feeds it and the sinks.
// After an error nothing is left open.
func Open(ctx context.Context, c Config, node cluster.NodeConfig) (*Member, error) {
	m := &Member{}
	var err error
	if c.Dir != "" {
		// One disk has all of a member's folders.
		disk := store.Config{Dir: filepath.Join(c.Dir, storeDir), FS: node.Logs.FS, Logger: c.Logger, OnFatal: c.OnFatal}
		if disk.FS == nil {
			if err = checkFolder(disk, node.Dir); err != nil {
				return nil, fmt.Errorf("data directory: %w", err)
			}
			if err = folder.MakePrivate(nil, c.Dir); err != nil {
				return nil, fmt.Errorf("data directory: %w", err)
			}
		}
		_, total := folder.Room(disk.FS, c.Dir)
		sizes := budget.SizesFor(node.MaxMemory, int64(total))
		disk.MemTableBytes, disk.CacheBytes = uint64(sizes.StoreMemTable), sizes.StoreCache
		disk.ReserveBytes, disk.CompactionRoom = sizes.StoreReserve, sizes.Reserve/2
		ballast := folder.Ballast{FS: disk.FS, Dir: c.Dir, Bytes: sizes.Ballast}
		releaseBallast(ballast, c.Logger)
		if m.record, err = openRecord(disk, c.AcceptLoss, c.Alarms); err != nil {
			return nil, fmt.Errorf("store: %w", err)
		}
		if node.Security == nil {
			if err := m.record.checkOpen(); err != nil {
				return nil, errors.Join(err, m.record.close())
			}
		}
		m.record.ballast, m.record.reserve = ballast, sizes.Reserve
		node.Store, m.record.restore.fill = m.record, c.Backups.Restore
		if !c.Backups.OfSite {
			m.record.noteIgnoredRestore(c.Logger)
		}
	}
	m.sinks = newSinks(&c, m.record)
	node.Sinks = m.sinks
	if m.Node, err = cluster.OpenNode(ctx, node); err != nil {
		return nil, errors.Join(err, m.closePumps())
	}
	m.sinks.node.Store(m.Node)
	m.Node.Connectors().Register(m.sinks.connectors)
	if m.record != nil {
		m.record.node.Store(m.Node)
	}
	m.extendSamples(c.Dir, &node)
	return m, nil
}

// Close completes the backups. It then stops the node, which lets the store catch up, and then the pumps and the store.
func (m *Member) Close() error {
	if b := m.sinks.backups.Load(); b != nil {
		b.Finish()
		b.Close()
	}
	if m.record != nil {
		marks := m.sinks.Watermarks()
		m.record.leaving.Store(new(func(ctx context.Context) error { return m.sinks.noteQuiet(ctx, marks) }))
	}
	return errors.Join(m.Node.Close(), m.closePumps())
}

func (m *Member) closePumps() error {
	if r := m.sinks.readers.Load(); r != nil {
		r.Close()
	}
	err := m.sinks.close()
	if m.record != nil {
		err = errors.Join(err, m.record.close())
	}
	return err
}
