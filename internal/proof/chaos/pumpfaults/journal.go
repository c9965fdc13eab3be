package pumpfaults

import (
	"context"
	"errors"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/disk/store"
)

// keepJournal makes the store of a member that has not started yet, one that keeps a
// journal.
func keepJournal(dir string) error {
	s, err := store.Open(store.Config{Dir: dir, OnFatal: func(error) {}}) // what fails is returned
	if err != nil {
		return err
	}
	return errors.Join(s.KeepJournal(), s.Close())
}

// journal is what was applied to one store, as far as it has been read.
type journal struct {
	applied map[appliedChange]struct{}
	last    map[appliedKey]space.Seq // of the changes of a key
	entries int
	faults  faults
}

type appliedChange struct {
	partition space.PartitionID
	at        space.Position
}

type appliedKey struct {
	partition space.PartitionID
	history   space.History
	space     space.ID
	key       string
}

func newJournal() *journal {
	return &journal{applied: map[appliedChange]struct{}{}, last: map[appliedKey]space.Seq{}}
}

// add judges the next entry: a change that is there already was applied twice, and one
// that comes after a later one of its key is out of order.
func (j *journal) add(c *store.Journaled) {
	j.entries++
	change := appliedChange{c.Partition, c.Change}
	key := appliedKey{c.Partition, c.Change.History, c.Space, string(c.Key)}
	_, twice := j.applied[change]
	switch {
	case twice:
		j.faults.twice++
	case c.Change.Seq < j.last[key]:
		j.faults.disorder++
	}
	j.applied[change] = struct{}{}
	j.last[key] = max(j.last[key], c.Change.Seq)
}

// judgeJournal reads the journal of a member that does not run.
func judgeJournal(ctx context.Context, dir string) (f faults, err error) {
	s, err := store.Open(store.Config{Dir: dir, ReadOnly: true, OnFatal: func(error) {}}) // what fails is returned
	if err != nil {
		return f, err
	}
	defer func() { err = errors.Join(err, s.Close()) }()
	n, err := s.Snapshot()
	if err != nil {
		return f, err
	}
	defer func() { err = errors.Join(err, n.Close()) }()
	j := newJournal()
	err = n.Journal(ctx, func(c *store.Journaled) error {
		j.add(c)
		return nil
	})
	if err == nil && j.entries == 0 {
		err = errors.New("nothing was ever applied")
	}
	return j.faults, err
}
