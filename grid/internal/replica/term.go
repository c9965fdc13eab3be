package replica

import (
	"bytes"
	"encoding/binary"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// termStore wraps raft's StableStore to take the fsync of a new term off the critical path of an
// election. Raft syncs every new term, and then usually syncs its vote. That makes two fsyncs on
// the candidate and two on each voter, in sequence, while the group cannot accept writes. termStore
// writes a new term without syncing. The vote or entry that follows goes into the same write-ahead
// log, so it cannot survive a crash without the term.
//
// Raft's replies wait for awaitDurable, so no other member relies on a term that could be
// forgotten. Only a vote request may be sent before its term is on disk. A candidate that forgets
// that term in a crash has not led in it, because it only counts its own vote once that is on disk.
// It may campaign in the same term again, and the voters that voted for it do so again.
type termStore struct {
	raft.StableStore
	// setNoSync writes without waiting for the disk. It is nil if the store has no disk.
	setNoSync func(name, value []byte) error

	// writeSem is a one-slot semaphore that serializes writes, so that an older term cannot
	// overwrite a newer one.
	writeSem chan struct{}
	term     uint64
	unsynced atomic.Bool // term may not be on disk yet
}

// noSyncStore is a stable store that can write without waiting for the disk.
type noSyncStore interface {
	setNoSync(name, value []byte) error
}

var _ noSyncStore = (*GroupLog)(nil)

func newTermStore(stable raft.StableStore) *termStore {
	s := &termStore{StableStore: stable, writeSem: make(chan struct{}, 1)}
	if l, ok := stable.(noSyncStore); ok {
		s.setNoSync = l.setNoSync
	}
	return s
}

// SetUint64 stores a number, durably unless it is the current term.
func (s *termStore) SetUint64(name []byte, value uint64) error {
	s.writeSem <- struct{}{}
	defer func() { <-s.writeSem }()
	if s.setNoSync == nil || !bytes.Equal(name, termName) {
		return s.StableStore.SetUint64(name, value)
	}
	s.term = value
	s.unsynced.Store(true)
	return s.setNoSync(name, binary.BigEndian.AppendUint64(nil, value))
}

// Set stores a value durably, which also makes all earlier writes durable.
func (s *termStore) Set(name, value []byte) error {
	s.writeSem <- struct{}{}
	defer func() { <-s.writeSem }()
	err := s.StableStore.Set(name, value)
	if err == nil {
		s.unsynced.Store(false)
	}
	return err
}

// awaitDurable blocks until the current term is durable.
func (s *termStore) awaitDurable() error {
	if !s.unsynced.Load() {
		return nil
	}
	s.writeSem <- struct{}{}
	defer func() { <-s.writeSem }()
	if !s.unsynced.Load() {
		return nil
	}
	err := s.StableStore.SetUint64(termName, s.term)
	if err == nil {
		s.unsynced.Store(false)
	}
	return err
}
