package handle

import (
	"context"
	"errors"

	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/service/snapshot"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

// snapshotTries limits the snapshots that one read takes when they are lost before it has a result.
const snapshotTries = 8

var (
	// ErrNoSnapshots is returned below space.LevelSnapshots.
	ErrNoSnapshots = snapshot.ErrLevel
	// ErrSnapshotLost means that another snapshot has to be taken. Such errors also match ErrUnavailable.
	ErrSnapshotLost = snapshot.ErrLost
)

// GridSnapshot is the content of some spaces at one moment. Its reads check the rights of the context's
// user. It is safe for concurrent use.
type GridSnapshot struct {
	h    *Handle
	Held *snapshot.Snapshot
}

// TakeSnapshot takes a snapshot of some spaces, or of all if there are none. It includes every write
// that was acknowledged before the call. Release it after use.
func (h *Handle) TakeSnapshot(ctx context.Context, spaces ...space.ID) (*GridSnapshot, error) {
	if h.Closed.Load() {
		return nil, rpc.ErrRouterClosed
	}
	if !h.Snapshots.Supported() && h.Router.Agree(ctx) == nil && !h.Snapshots.Supported() { // the level may have been raised
		return nil, ErrNoSnapshots
	}
	held, err := h.Snapshots.Take(ctx, spaces...)
	if err != nil {
		return nil, err
	}
	return &GridSnapshot{h, held}, nil
}

// WithSnapshot runs read on a snapshot, and again on a new one if read returns ErrSnapshotLost.
func (h *Handle) WithSnapshot(ctx context.Context, spaces []space.ID, read func(*GridSnapshot) error) error {
	for try, wait := 1, backoff.Min; ; try, wait = try+1, backoff.Next(wait) {
		err := func() error {
			s, err := h.TakeSnapshot(ctx, spaces...)
			if err != nil {
				return err
			}
			defer s.Release()
			return read(s)
		}()
		if !errors.Is(err, ErrSnapshotLost) || try == snapshotTries || !backoff.Pause(ctx, wait) {
			return err
		}
	}
}

// Get returns the entry under a key. Its bytes must not be changed.
func (s *GridSnapshot) Get(ctx context.Context, id space.ID, key []byte) (e space.Entry, found bool, err error) {
	es, err := s.Held.Get(ctx, []snapshot.Key{{Space: id, Key: key}})
	if err != nil {
		return space.Entry{}, false, err
	}
	return es[0], es[0].Version != 0, nil
}

// Search returns up to limit entries that match an encoded filter, archived ones included. Their bytes
// must not be changed.
func (s *GridSnapshot) Search(ctx context.Context, def *space.Definition, template, condition []byte, limit int) (found []space.Entry, err error) {
	q := snapshot.Query{Space: def.ID, Template: template, Predicate: condition, Limit: limit, Archive: true}
	for page, err := range s.Held.Scan(ctx, q, s.h.partitionsFor(def, &q)...) {
		if err != nil {
			return nil, err
		}
		found = append(found, page...)
	}
	return found, nil
}

// partitionsFor returns the only partition that can have matches, or nil if any can.
func (h *Handle) partitionsFor(def *space.Definition, q *snapshot.Query) []space.PartitionID {
	if p, ok := h.Routed(def, q.Template, q.Predicate); ok {
		return []space.PartitionID{p}
	}
	return nil
}

// Release frees the snapshot on the members.
func (s *GridSnapshot) Release() { s.Held.Release() }
