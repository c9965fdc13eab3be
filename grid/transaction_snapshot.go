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
func (s *gridSource) prefersSnapshot() bool {
	return s.validated && !s.writer && (len(s.tx.order) > 1 || len(s.tx.queries) > 0)
}

// runOnSnapshot is run with reads from a snapshot. Without one, as below level 9, it is an ordinary run.
func (s *gridSource) runOnSnapshot(f func(*gridSource) error) error {
	if snapshot, err := s.g.handle.TakeSnapshot(s.tx.ctx); err == nil {
		defer snapshot.Release()
		s.tx.source = &snapshotSource{gridSource: s, snapshot: snapshot}
	}
	return s.run(f)
}

// snapshotSource is the source of such a run.
type snapshotSource struct {
	*gridSource
	snapshot *handle.GridSnapshot
	// searched means that the run has searched the snapshot, which a commit cannot validate.
	searched bool
}

func (s *snapshotSource) fetch(x *txEntry, _ bool) error {
	e, found, err := s.snapshot.Get(s.tx.ctx, x.key.space, x.entry.Key)
	if err == nil {
		x.found(&e, found)
	}
	return s.tx.failed(s.retryIfLost(err))
}

func (s *snapshotSource) search(def *space.Definition, q txQuery, one bool) ([]Entry, error) {
	s.warnOfMemoryOnly(def)
	if def.Archives() || s.tx.searchesHomeOnly(def) {
		// A transaction refuses to search entries that may be archived, and its retry must agree. So must a partial query.
		return nil, s.retryOnLeaders()
	}
	s.searched = true
	stored, err := s.snapshot.Search(s.tx.ctx, def, q.template, q.condition, s.searchLimit(def.ID, one))
	if err != nil {
		return nil, s.tx.failed(s.retryIfLost(err))
	}
	return s.tx.matches(q, stored, nil, one)
}

func (s *snapshotSource) commit(writes bool) error {
	switch {
	case !writes || !s.wrote():
		return nil
	case s.searched:
		return ErrConflict
	}
	return s.gridSource.commit(writes)
}

// jobs ends the run: a snapshot has no delays, and the transaction is a writer after all.
func (s *snapshotSource) jobs() (jobSource, error) { return nil, s.retryOnLeaders() }

// retryOnLeaders aborts the run, and keeps later ones from using a snapshot.
func (s *snapshotSource) retryOnLeaders() error {
	s.writer = true
	return s.tx.failed(s.tx.markConflict())
}

func (s *snapshotSource) retryIfLost(err error) error {
	if errors.Is(err, handle.ErrSnapshotLost) {
		s.tx.conflict, s.validated = err, true
	}
	return err
}
