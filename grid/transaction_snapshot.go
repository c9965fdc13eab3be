package grid

import (
	"errors"

	"github.com/spacegrid/spacegrid/grid/internal/handle"
	"github.com/spacegrid/spacegrid/grid/space"
)

// A transaction that only reads can lose its validation to every write of any of its entries. Its retry
// therefore reads from a snapshot of one moment, which needs no validation and holds up no writer. If that
// run writes after all, its commit validates the versions as usual.

// prefersSnapshot reports whether the retry of a run that has lost should read from a snapshot. A single key
// is cheaper to lock.
func (tx *Tx) prefersSnapshot() bool {
	return tx.validated && !tx.writer && (len(tx.order) > 1 || len(tx.queries) > 0)
}

// runOnSnapshot is run with reads from a snapshot. Without one, as below level 9, it is an ordinary run.
func (tx *Tx) runOnSnapshot(f func(tx *Tx) error) error {
	if s, err := tx.g.handle.TakeSnapshot(tx.ctx); err == nil {
		defer s.Release()
		tx.snapshot = s
	}
	return tx.run(f)
}

// fetchFromSnapshot is fetch in such a run.
func (tx *Tx) fetchFromSnapshot(x *txEntry) error {
	e, found, err := tx.snapshot.Get(tx.ctx, x.key.space, x.entry.Key)
	if err == nil {
		x.found(&e, found)
	}
	return tx.retryIfLost(err)
}

// searchSnapshot is search in such a run. A commit cannot validate that search, so it gets no query.
func (tx *Tx) searchSnapshot(def *space.Definition, q txQuery, limit int) ([]space.Entry, []txQuery, error) {
	if def.Archives() {
		// A transaction refuses to search entries that may be archived, and its retry must agree.
		tx.writer = true
		return nil, nil, tx.markConflict()
	}
	tx.searchedSnapshot = true
	found, err := tx.snapshot.Search(tx.ctx, def, q.template, q.condition, limit)
	return found, nil, tx.retryIfLost(err)
}

func (tx *Tx) retryIfLost(err error) error {
	if errors.Is(err, handle.ErrSnapshotLost) {
		tx.conflict, tx.validated = err, true
	}
	return err
}
