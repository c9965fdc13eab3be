package replica

import (
	"bytes"
	"encoding/binary"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// termStore is the StableStore that raft gets. Whenever raft meets a new term it stores that
// and waits for the disk, and then, mostly, stores its vote and waits again: in an election
// two waits of the candidate and two of each voter, one after the other, while nobody can
// write. Here a new term is written without waiting. What is stored behind it, the vote or an
// entry, is in the same write-ahead log, and so is not there after a crash unless the term is.
//
// What raft answers waits for awaitDurable, so that no other member ever relies on a term that could
// be forgotten. Only a request for votes may leave before its term is on disk. If the candidate
// forgets that one in a crash, it has not led in it, for it counts its own vote when that is on
// disk; it may stand in that term again, and who voted for it before does so again.
type termStore struct {
	raft.StableStore
	// setNoSync stores without waiting for the disk; nil if there is none to wait for.
	setNoSync func(name, value []byte) error

	// writeSem has one slot; who fills it may write. An older term must not replace a newer one.
	writeSem chan struct{}
	term     uint64
	unsynced atomic.Bool // term may not be on disk yet
}

func newTermStore(stable raft.StableStore) *termStore {
	s := &termStore{StableStore: stable, writeSem: make(chan struct{}, 1)}
	if l, ok := stable.(interface {
		setLater(name, value []byte) error
	}); ok {
		s.setNoSync = l.setLater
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

// Set stores a value durably, and everything before it.
func (s *termStore) Set(name, value []byte) error {
	s.writeSem <- struct{}{}
	defer func() { <-s.writeSem }()
	err := s.StableStore.Set(name, value)
	if err == nil {
		s.unsynced.Store(false)
	}
	return err
}

// awaitDurable returns when the current term is durable.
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
