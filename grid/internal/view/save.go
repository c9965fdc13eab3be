package view

import (
	"context"
	"errors"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/pending"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/disk/recordfile"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

const (
	// A member saves its pending writes once the oldest has waited for saveAfter. It checks every
	// saveEvery, on average.
	saveAfter = 500 * time.Millisecond
	saveEvery = 300 * time.Millisecond
	// maxFileBytes is the size at which the file is rewritten without the committed writes.
	maxFileBytes = 4 * MaxPendingBytes
)

// saver keeps a member's pending writes in a file while they cannot be committed, so that they
// survive a restart during a split. The file holds batches of updates in log order. Updates that were
// committed meanwhile do no harm: watermarks recognize them.
type saver struct {
	e    *eventual
	dir  recordfile.Dir
	name string

	turn   chan struct{}    // a lock for the fields below, which is held during I/O
	file   *recordfile.File // nil: the next save rewrites the file
	exists bool
	cursor pending.Cursor
	bytes  int
	failed bool
}

// restore adds the writes of the file to the log.
func (s *saver) restore() {
	s.turn <- struct{}{}
	defer func() { <-s.turn }()
	log := s.e.v.set.cfg.Logger.With("space", s.e.v.def.Name)
	records, unread, err := s.dir.Read(s.name)
	for i := 0; i < len(records) && err == nil; i++ {
		err = s.e.receive(records[i], 0)
	}
	switch s.exists = len(records) > 0 || unread > 0; {
	case err != nil:
		log.Error("the saved pending writes cannot be read, and are lost unless another instance has them", "err", err)
	case unread > 0:
		log.Warn("the file of pending writes ends with an incomplete or damaged record, which is ignored", "bytes", unread)
	case s.exists:
		log.Info("pending writes are restored from their file")
	}
}

func (s *saver) run() {
	v := s.e.v
	for (s.hasFile() || s.e.awaitPending()) && backoff.Pause(v.ctx, saveEvery) {
		_ = s.save(false) // it logs its error, and the next round retries
	}
	s.turn <- struct{}{}
	defer func() { <-s.turn }()
	if errors.Is(context.Cause(v.ctx), space.ErrNoSpace) {
		s.report(s.remove())
	}
	s.closeFile()
}

func (s *saver) hasFile() bool {
	s.turn <- struct{}{}
	defer func() { <-s.turn }()
	return s.exists
}

// save appends the new pending writes to the file if some have waited long, or if all is set. It
// removes the file once everything in it is committed.
func (s *saver) save(all bool) (err error) {
	s.turn <- struct{}{}
	defer func() { <-s.turn }()
	e := s.e
	e.mu.Lock()
	obsolete := e.log.Len() == 0 || s.file != nil && e.log.Passed(&s.cursor)
	e.mu.Unlock()
	if obsolete {
		err = s.remove()
	}
	if err == nil && e.pendingBytes.Load() > 0 && (all || e.oldestAge() >= saveAfter) {
		err = s.write()
	}
	s.report(err)
	return err
}

func (s *saver) write() (err error) {
	if s.bytes > maxFileBytes {
		s.closeFile()
	}
	var records [][]byte
	for {
		s.e.mu.Lock()
		batch := s.e.log.Send(nil, &s.cursor, messageBytes)
		s.e.mu.Unlock()
		if len(batch) > 0 {
			records, s.bytes = append(records, batch), s.bytes+len(batch)
		}
		if len(batch) < messageBytes {
			break
		}
	}
	switch {
	case len(records) == 0:
	case s.file == nil:
		s.exists = true
		s.file, err = s.dir.Create(s.name, records)
	default:
		err = s.file.Append(records)
	}
	if err != nil {
		s.closeFile()
	}
	return err
}

func (s *saver) remove() error {
	if s.closeFile(); !s.exists {
		return nil
	}
	err := s.dir.Remove(s.name)
	s.exists = err != nil
	return err
}

// closeFile makes the next save start over.
func (s *saver) closeFile() {
	if s.file != nil {
		_ = s.file.Close() // everything in it is synced
	}
	s.file, s.cursor, s.bytes = nil, pending.Cursor{}, 0
}

// report logs the first of a series of errors.
func (s *saver) report(err error) {
	if err != nil && !s.failed {
		s.e.v.set.cfg.Logger.Error("pending writes cannot be saved, and are in memory only", "space", s.e.v.def.Name, "err", err)
	}
	s.failed = err != nil
}
