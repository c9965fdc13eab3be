package replica

import (
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/cockroachdb/pebble/v2"

	"github.com/spacegrid/spacegrid/internal/disk/folder"
)

// OpenCheckedLogStorage calls OpenLogStorage and then Check with the snapshots in root. identity
// names the member record that exists in every directory that has been used before. If data is
// corrupt, it returns an error for which IsDamage is true, and marks the directory as damaged (see
// SetAside) instead of calling cfg.OnFatal.
func OpenCheckedLogStorage(cfg LogStorageConfig, root SnapshotStoreConfig, identity string) (*LogStorage, error) {
	quiet, opened := folder.UntilOpen(cfg.OnFatal)
	cfg.OnFatal = quiet
	s, err := OpenLogStorage(cfg)
	if err != nil {
		return nil, err
	}
	_, err = s.Meta(identity)
	if known := !errors.Is(err, ErrNoMeta); err == nil || !known {
		err = s.Check(root, known)
	}
	if err != nil {
		if IsDamage(err) {
			err = errors.Join(err, folder.Mark(cfg.FS, cfg.Dir, err))
		}
		return nil, errors.Join(err, s.Close())
	}
	opened()
	return s, nil
}

// Check verifies everything in s and all snapshots under root. Call it before anything uses them.
// It returns the first difference from what was acknowledged, as an error that matches ErrCorrupt,
// ErrSnapshotCorrupt or ErrLogHole; a replica with such data must neither vote nor lead. Data
// written by a later release yields ErrNewerFormat, which does not count as damage. known says that
// the member has run in this directory before; if it is false, there must be no snapshots.
//
// A corrupt snapshot is not an error as long as an older snapshot and the log can replace it.
// Snapshots of a group that has no records are leftovers of an interrupted removal, and Check
// deletes them.
func (s *LogStorage) Check(root SnapshotStoreConfig, known bool) error {
	root, err := root.withDefaults()
	if err != nil {
		return err
	}
	logged, err := s.Groups()
	if err != nil {
		return s.asCorrupt(err)
	}
	kept, err := snapshotGroups(root)
	if err != nil {
		return err
	}
	for _, id := range kept {
		if err := refuseNewerSnapshots(root.of(id)); err != nil {
			return err
		}
	}
	for _, id := range kept {
		switch {
		case !known:
			return &CorruptError{Group: id, Record: "log directory", Reason: "it is new, and there are snapshots of a group"}
		case !slices.Contains(logged, id):
			if err := RemoveSnapshots(root.of(id)); err != nil {
				return err
			}
		}
	}
	for _, id := range logged {
		if err := s.checkGroup(id, root.of(id), slices.Contains(kept, id)); err != nil {
			return fmt.Errorf("replica: group %d: %w", id, s.asCorrupt(err))
		}
	}
	return nil
}

// of returns the configuration for one group's snapshots, in a subdirectory of c.Dir.
func (c SnapshotStoreConfig) of(id uint32) SnapshotStoreConfig {
	c.Dir = c.FS.PathJoin(c.Dir, strconv.FormatUint(uint64(id), 10))
	return c
}

// snapshotGroups returns the groups that have a directory with snapshots, complete or not.
func snapshotGroups(root SnapshotStoreConfig) (ids []uint32, err error) {
	if _, err := root.FS.Stat(root.Dir); err != nil {
		//nolint:nilerr // No snapshots yet. Any other problem with the directory surfaces when it is used.
		return nil, nil
	}
	names, err := root.FS.List(root.Dir)
	if err != nil {
		return nil, fmt.Errorf("replica: list snapshots: %w", err)
	}
	for _, name := range names {
		id, err := strconv.ParseUint(name, 10, 32)
		if err != nil {
			continue
		}
		files, err := root.FS.List(root.of(uint32(id)).Dir)
		if err != nil {
			return nil, fmt.Errorf("replica: list snapshots: %w", err)
		}
		if len(files) > 0 {
			ids = append(ids, uint32(id))
		}
	}
	slices.Sort(ids)
	return ids, nil
}

// checkGroup checks one group, and its snapshots if there are any.
func (s *LogStorage) checkGroup(id uint32, snapshots SnapshotStoreConfig, kept bool) error {
	g, err := s.Group(id)
	if err != nil {
		return err
	}
	if err := g.verify(); err != nil {
		return err
	}
	newest := uint64(0)
	if kept {
		store, err := OpenSnapshotStore(snapshots)
		if err != nil {
			return err
		}
		switch meta, err := store.Newest(); {
		case errors.Is(err, ErrNoSnapshot):
		case err != nil:
			return err
		default:
			newest = meta.Index
		}
	}
	first, _ := g.FirstIndex()
	last, _ := g.LastIndex()
	if first > newest+1 {
		return fmt.Errorf("%w: snapshot ends at %d, log begins at %d", ErrLogHole, newest, first)
	}
	covered, err := g.covered()
	if err == nil && max(newest, last) < covered {
		err = g.corrupt(covered, fmt.Sprintf("a snapshot has covered it, and what is left ends at %d", max(newest, last)))
	}
	return err
}

// asCorrupt converts a corruption error from Pebble into a CorruptError.
func (s *LogStorage) asCorrupt(err error) error {
	if err == nil || errors.Is(err, ErrCorrupt) || !pebble.IsCorruptionError(err) {
		return err
	}
	return &CorruptError{Group: memberGroup, Record: "table", Reason: err.Error()}
}

// failIfCorrupt fails the storage if err matches ErrCorrupt. The result includes err.
func (s *LogStorage) failIfCorrupt(err error) error {
	if err == nil || !errors.Is(err, ErrCorrupt) {
		return err
	}
	return errors.Join(err, s.Damaged(err))
}

// verify reads the whole log and checks every entry.
func (g *GroupLog) verify() (err error) {
	first, _ := g.FirstIndex()
	last, _ := g.LastIndex()
	if first == 0 {
		return nil
	}
	iter, err := g.storage.db.NewIter(&pebble.IterOptions{LowerBound: logKey(g.group, first), UpperBound: groupPrefix(g.group, kindLog+1)})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, iter.Close()) }()
	next := first
	for valid := iter.First(); valid; valid = iter.Next() {
		if keyIndex(iter.Key()) != next {
			return g.corrupt(next, "entry is missing")
		}
		if _, err := g.decode(iter.Key(), iter.Value()); err != nil {
			return err
		}
		next++
	}
	if err := iter.Error(); err != nil {
		return err
	}
	if next != last+1 {
		return g.corrupt(next, "entry is missing")
	}
	return nil
}

// IsDamage reports whether err means that data stored by a member is missing or corrupt.
func IsDamage(err error) bool {
	return errors.Is(err, ErrCorrupt) || errors.Is(err, ErrSnapshotCorrupt) || errors.Is(err, ErrLogHole) || errors.Is(err, folder.ErrDamaged)
}

// Damaged fails the storage like a disk error does, because data that was read is corrupt. It first
// marks the directory as damaged, so that the next OpenLogStorage fails with ErrCorrupt instead of
// running into the same data again.
func (s *LogStorage) Damaged(cause error) error { return s.folder.Damaged(cause) }

// SetAside renames root, the directory that contains a LogStorage marked as damaged, and returns
// the new name. The content is unchanged. It fails with ErrLocked if the storage is open, and also
// fails if too many directories have been set aside already.
func SetAside(cfg LogStorageConfig, root string) (aside string, err error) {
	return folder.SetAside(cfg.FS, root, cfg.Dir)
}

// Aside returns the directory that was most recently set aside from root, or "" if there is none.
func Aside(cfg LogStorageConfig, root string) (string, error) { return folder.Aside(cfg.FS, root) }
