package replica

import (
	"errors"
	"fmt"
	"math"

	"github.com/hashicorp/raft"
)

// GroupStorage holds one group's log, vote and snapshots on a member. Create it with DiskStorage or
// MemoryStorage.
type GroupStorage struct {
	log       alignedLog
	ring      *Ring // same as log if that is in memory, else nil
	stable    raft.StableStore
	snapshots SnapshotStore
	kept      *memorySnapshots // same as snapshots if they are in memory, else nil
}

// DiskStorage stores group on disk: the log and the vote in logs, and the snapshots in
// snapshots.Dir, which no other group may use. An acknowledged command has been synced by a quorum.
func DiskStorage(logs *LogStorage, snapshots SnapshotStoreConfig, group uint32) (GroupStorage, error) {
	log, err := logs.Group(group)
	if err != nil {
		return GroupStorage{}, err
	}
	snapshots.published = log.noteCovered
	if snapshots.OnFatal == nil {
		snapshots.OnFatal = logs.folder.Fail // Stops all acknowledgements and notifies the owner of the logs.
	}
	store, err := OpenSnapshotStore(snapshots)
	if err != nil {
		return GroupStorage{}, err
	}
	return GroupStorage{log: log, stable: log, snapshots: store}, nil
}

// MemoryStorageConfig configures MemoryStorage.
type MemoryStorageConfig struct {
	// Votes persists the term and the vote across restarts, if the member has a data directory.
	// Without it, a restarted process cannot know whether it has voted, and the owner must ensure
	// that it uses a new incarnation.
	Votes *LogStorage
	// LogBytes bounds the log; default DefaultRingBytes.
	LogBytes int64
	// SnapshotBytes bounds a snapshot; default DefaultSnapshotBytes.
	SnapshotBytes int64
}

// MemoryStorage keeps the log and the newest snapshot of group in memory. An acknowledged command
// is held by a quorum, and is lost if a quorum of processes is lost. The storage serves one Group,
// and its content is discarded when that Group closes.
func MemoryStorage(cfg MemoryStorageConfig, group uint32) (GroupStorage, error) {
	ring := NewRing(cfg.LogBytes)
	kept := newMemorySnapshots(cfg.SnapshotBytes)
	s := GroupStorage{log: ring, ring: ring, snapshots: kept, kept: kept, stable: NewMemoryStable()}
	if cfg.Votes != nil {
		votes, err := cfg.Votes.Group(group)
		if err != nil {
			return GroupStorage{}, err
		}
		s.stable = votes
	}
	return s, nil
}

// Keys in the stable store.
var (
	selfName = []byte("Self")        // the server id that owns this storage
	termName = []byte("CurrentTerm") // raft's own key
)

// empty reports whether there is neither a log nor a snapshot. A stored term does not count as
// state: it only shows that a peer has sent a request.
func (s *GroupStorage) empty() (bool, error) {
	last, err := s.log.LastIndex()
	if err != nil || last > 0 {
		return false, err
	}
	metas, err := s.snapshots.List()
	return len(metas) == 0, err
}

// term returns the term that raft has stored, 0 if none.
func (s *GroupStorage) term() (uint64, error) {
	term, err := s.stable.GetUint64(termName)
	if errors.Is(err, ErrNotFound) {
		return 0, nil
	}
	return term, err
}

// claim verifies that the storage belongs to self, and records self as the owner of new storage.
func (s *GroupStorage) claim(self ServerID) error {
	empty, err := s.empty()
	if err != nil {
		return err
	}
	owner, err := s.stable.Get(selfName)
	if err != nil && !errors.Is(err, ErrNotFound) {
		return err
	}
	term, err := s.term()
	switch {
	case err != nil:
		return err
	case string(owner) == self.String():
		if s.ring != nil && empty && term > 0 {
			return fmt.Errorf("%w: %v", ErrStateLost, self)
		}
		return nil
	case len(owner) > 0 && !empty:
		return fmt.Errorf("%w: it is %s's, not %v's", ErrOtherIncarnation, owner, self)
	}
	return s.stable.Set(selfName, []byte(self.String()))
}

// forget drops the in-memory log and snapshot. After that, claim rejects a server id that has led
// or voted with this storage.
func (s *GroupStorage) forget() error {
	s.kept.publish(nil)
	return s.ring.DeleteRange(0, math.MaxUint64)
}

// newest returns the index and term of the snapshot that raft will start from, or zeros if there is
// none.
func (s *GroupStorage) newest() (index, term uint64, err error) {
	meta, err := s.snapshots.Newest()
	if errors.Is(err, ErrNoSnapshot) {
		// If snapshots exist but all are corrupt, raft itself refuses to start.
		return 0, 0, nil
	}
	if err != nil {
		return 0, 0, err
	}
	return meta.Index, meta.Term, nil
}

// end returns the position of the last log entry, or of the newest snapshot if the log is empty.
func (s *GroupStorage) end() (logPosition, error) {
	last, err := s.log.LastIndex()
	if err != nil {
		return logPosition{}, err
	}
	if last > 0 {
		var entry raft.Log
		if err := s.log.GetLog(last, &entry); err != nil {
			return logPosition{}, err
		}
		return logPosition{entry.Term, entry.Index}, nil
	}
	index, term, err := s.newest()
	return logPosition{term, index}, err
}

// found bootstraps the group by creating a snapshot whose configuration has voter as the only
// voter. persist writes the content. The snapshot is published atomically.
func (s *GroupStorage) found(voter ServerID, persist func(raft.SnapshotSink) error) error {
	switch empty, err := s.empty(); {
	case err != nil:
		return err
	case !empty:
		return ErrNotEmpty
	}
	// Store the term first, because a snapshot must not have a later term than the stored one. A
	// term without a snapshot is harmless.
	term, err := s.term()
	if err != nil {
		return err
	}
	if term < firstTerm {
		if err := s.stable.SetUint64(termName, firstTerm); err != nil {
			return err
		}
	}
	configuration := raft.Configuration{Servers: []raft.Server{
		{Suffrage: raft.Voter, ID: voter.raftID(), Address: voter.raftAddress()},
	}}
	sink, err := s.snapshots.Create(raft.SnapshotVersionMax, firstIndex, firstTerm, configuration, firstIndex, nil)
	if err != nil {
		return err
	}
	return persist(sink)
}

// The position of a group's bootstrap snapshot. To raft, index and term 0 mean no snapshot.
const (
	firstIndex = 1
	firstTerm  = 1
)
