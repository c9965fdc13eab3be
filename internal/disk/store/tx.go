package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/spacegrid/spacegrid/grid/space"
)

var (
	// ErrReadOnly is returned by writes to a store that was opened for reading.
	ErrReadOnly = errors.New("store: opened for reading only")
	// ErrDiskFull is returned when less than the reserve of disk space is free.
	// Nothing was written; the same write succeeds once there is room.
	ErrDiskFull = errors.New("store: disk is nearly full (free space, or enlarge the disk)")
)

// Tx is one transaction: what it writes takes effect whole, or not at all. Its
// reads see the store as it was before the transaction, not its own writes. It
// is used by one goroutine, inside Update, and keeps no slice that it was given.
type Tx struct {
	s     *Store
	batch *pebble.Batch
	key   []byte // scratch
	value []byte // scratch
	// journaled is the number of the last entry of the journal, 0 while that is not
	// known.
	journaled uint64
	// structures says that something of a structure was written, which needs the newest format.
	structures bool

	// For recent: what was written, and whether whole ranges were removed.
	marks   []wroteMark
	spaces  []wroteSpace
	dropped bool
}

// Update runs fn, commits what it wrote, and returns once that is on disk.
// Transactions run one after the other. An error of fn is returned as it is and
// nothing is written.
func (s *Store) Update(fn func(*Tx) error) error { return s.update(commit{sync: true}, fn) }

// UpdateSoon is Update without the wait for the disk: what fn wrote is seen by
// every later transaction and is durable before any later one is, but a crash
// may undo it together with everything after it.
func (s *Store) UpdateSoon(fn func(*Tx) error) error { return s.update(commit{}, fn) }

// commit is how a transaction comes to the disk.
type commit struct {
	sync bool // wait until it is there
	// reserved says that it may use the reserve. That is for what a member cannot start
	// without, or what makes room; it must be small, and not grow with the entries.
	reserved bool
}

func (s *Store) update(how commit, fn func(*Tx) error) error {
	if s.cfg.ReadOnly {
		return ErrReadOnly
	}
	if err := s.use(); err != nil {
		return err
	}
	defer s.life.users.Done()
	s.writing.Lock()
	defer s.writing.Unlock()
	if !how.reserved {
		if err := s.checkSpace(); err != nil {
			return err
		}
	}
	tx := Tx{s: s, batch: s.db.NewBatch()}
	if err := fn(&tx); err != nil {
		_ = tx.batch.Close() // of a batch that is thrown away, only the memory matters
		if _, corrupt := errors.AsType[*CorruptError](err); corrupt {
			err = errors.Join(err, s.folder.Damaged(err))
		}
		return err
	}
	if tx.batch.Empty() {
		return tx.batch.Close()
	}
	if tx.structures {
		if err := s.folder.Raise(); err != nil {
			return errors.Join(err, tx.batch.Close())
		}
	}
	size := int64(tx.batch.Len())
	if err := s.folder.Commit(tx.batch, how.sync); err != nil {
		return err
	}
	s.writing.recent.committed(&tx)
	s.writing.unchecked += size
	return nil
}

// Reclaim gives the space of removed rows back to the file system: see [folder.Folder.Reclaim].
func (s *Store) Reclaim(ctx context.Context) error {
	if err := s.use(); err != nil {
		return err
	}
	defer s.life.users.Done()
	return s.folder.Reclaim(ctx)
}

// RoomFor fails with ErrDiskFull if the disk has less free space than bytes. A disk that does not tell has room.
func (s *Store) RoomFor(bytes int64) error {
	usage, err := cmp.Or(s.cfg.FS, vfs.Default).GetDiskUsage(s.cfg.Dir)
	if err == nil && usage.AvailBytes < uint64(bytes) {
		return fmt.Errorf("%w: %d bytes free, %d needed", ErrDiskFull, usage.AvailBytes, bytes)
	}
	return nil
}

// checkSpace looks at the free space of the disk often enough that the reserve
// cannot be used up unseen. s.writing is held.
func (s *Store) checkSpace() error {
	if !s.writing.full && s.writing.unchecked < s.cfg.ReserveBytes/reserveChecks {
		return nil
	}
	return s.measureSpace()
}

// measureSpace compares the free space of the disk with the reserve. s.writing is held.
func (s *Store) measureSpace() error {
	reserve := s.cfg.ReserveBytes
	if reserve < 0 {
		return nil
	}
	fsys := s.cfg.FS
	if fsys == nil {
		fsys = vfs.Default
	}
	usage, err := fsys.GetDiskUsage(s.cfg.Dir)
	if errors.Is(err, vfs.ErrUnsupported) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("store: free disk space: %w", err)
	}
	s.writing.unchecked = 0
	s.writing.full = usage.AvailBytes < uint64(reserve)
	if s.writing.full {
		return fmt.Errorf("%w: %d bytes free, %d reserved", ErrDiskFull, usage.AvailBytes, reserve)
	}
	return nil
}

// Mark returns the mark of a partition; the zero Mark if it has none.
func (tx *Tx) Mark(p space.PartitionID) (Mark, error) {
	known := tx.s.writing.recent.marks
	m, ok := known[p]
	if ok {
		return m, nil
	}
	m, err := readMark(tx.s.db, p)
	if err == nil {
		known[p] = m
	}
	return m, err
}

// SetMark writes the mark of a partition.
func (tx *Tx) SetMark(p space.PartitionID, m *Mark) error {
	tx.key = appendMarkKey(tx.key[:0], p)
	tx.value = seal(m.append(tx.value[:0]), tx.key)
	tx.marks = append(tx.marks, wroteMark{p, *m})
	return tx.batch.Set(tx.key, tx.value, nil)
}

// Space returns what is known of a space; ok is false if there is none. What its
// definition refers to must not be changed.
func (tx *Tx) Space(p space.PartitionID, generation uint8, id space.ID) (s Space, ok bool, err error) {
	known, err := tx.recentSpace(spaceAt{p, generation, id})
	if known == nil {
		return Space{}, false, err
	}
	return known.Space, true, nil
}

// recentSpace returns the record of a space as it was before the transaction, or nil.
func (tx *Tx) recentSpace(at spaceAt) (*recentSpace, error) {
	if known := tx.s.writing.recent.spaces[at]; known != nil {
		return known, nil
	}
	s, ok, err := readSpace(tx.s.db, at.partition, at.generation, at.id)
	if !ok || err != nil {
		return nil, err
	}
	known := newRecentSpace(s)
	tx.s.writing.recent.keepSpace(at, known)
	return known, nil
}

// SetSpace writes what is known of a space.
func (tx *Tx) SetSpace(p space.PartitionID, generation uint8, s *Space) error {
	return tx.setSpace(spaceAt{p, generation, s.Definition.ID}, newRecentSpace(Space{Definition: s.Definition.Clone()}), s.Entries)
}

// SetEntries is SetSpace for a space that Space has returned, and whose definition the transaction has not changed.
func (tx *Tx) SetEntries(p space.PartitionID, generation uint8, id space.ID, entries uint64) error {
	at := spaceAt{p, generation, id}
	known, err := tx.recentSpace(at)
	if known == nil {
		return cmp.Or(err, fmt.Errorf("store: count the entries of space %d, which partition %d does not have", id, p))
	}
	return tx.setSpace(at, known, entries)
}

func (tx *Tx) setSpace(at spaceAt, s *recentSpace, entries uint64) error {
	tx.key = appendSpaceKey(tx.key[:0], kindSpace, at.partition, at.generation, at.id)
	tx.value = seal(append(appendSpaceHead(tx.value[:0], entries), s.definition...), tx.key)
	tx.spaces = append(tx.spaces, wroteSpace{at, s, entries})
	return tx.batch.Set(tx.key, tx.value, nil)
}

// Put writes a row.
func (tx *Tx) Put(p space.PartitionID, generation uint8, id space.ID, key []byte, r *Row) error {
	tx.key = appendRowKey(tx.key[:0], p, generation, id, key)
	tx.value, tx.structures = r.append(tx.value[:0]), tx.structures || r.Kind.IsStructure()
	return tx.batch.Set(tx.key, tx.value, nil)
}

// Delete removes a row, which may be absent.
func (tx *Tx) Delete(p space.PartitionID, generation uint8, id space.ID, key []byte) error {
	tx.key = appendRowKey(tx.key[:0], p, generation, id, key)
	return tx.batch.Delete(tx.key, nil)
}

// DropSpace removes a space with all its rows, by range deletions.
func (tx *Tx) DropSpace(p space.PartitionID, generation uint8, id space.ID) error {
	tx.dropped = true
	tx.key = appendSpaceKey(tx.key[:0], kindSpace, p, generation, id)
	if err := tx.batch.Delete(tx.key, nil); err != nil {
		return err
	}
	for _, kind := range []byte{kindData, kindElement} {
		tx.key = appendSpaceKey(tx.key[:0], kind, p, generation, id)
		if err := tx.batch.DeleteRange(tx.key, after(tx.key), nil); err != nil {
			return err
		}
	}
	return nil
}

// DropGeneration removes a whole generation of a partition, by range deletions.
func (tx *Tx) DropGeneration(p space.PartitionID, generation uint8) error {
	tx.dropped = true
	for _, kind := range []byte{kindSpace, kindData, kindElement} {
		tx.key = appendGeneration(tx.key[:0], kind, p, generation)
		if err := tx.batch.DeleteRange(tx.key, after(tx.key), nil); err != nil {
			return err
		}
	}
	return nil
}

// Drop removes everything the store holds of a partition, its mark included.
func (tx *Tx) Drop(p space.PartitionID) error {
	tx.dropped = true
	for _, kind := range []byte{kindSpace, kindData, kindElement, kindMark, kindUnfinished, kindDead} {
		tx.key = append(tx.key[:0], appendMarkKey(nil, p)...)
		tx.key[0] = kind
		if err := tx.batch.DeleteRange(tx.key, after(tx.key), nil); err != nil {
			return err
		}
	}
	return nil
}
