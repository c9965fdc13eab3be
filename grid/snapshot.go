package grid

import (
	"context"
	"errors"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/backoff"
	"github.com/spacegrid/spacegrid/internal/snapshot"
)

// snapshotTries limits the snapshots that one read takes when they are lost before it has a result.
const snapshotTries = 8

var (
	// errNoSnapshots is returned below space.LevelSnapshots.
	errNoSnapshots = snapshot.ErrLevel
	// errSnapshotLost means that another snapshot has to be taken. Such errors also match ErrUnavailable.
	errSnapshotLost = snapshot.ErrLost
)

// gridSnapshot is the content of some spaces at one moment. Its reads check the rights of the context's
// user. It is safe for concurrent use.
type gridSnapshot struct {
	g    *Grid
	held *snapshot.Snapshot
}

// takeSnapshot takes a snapshot of some spaces, or of all if there are none. It includes every write
// that was acknowledged before the call. Release it after use.
func (g *Grid) takeSnapshot(ctx context.Context, spaces ...space.ID) (*gridSnapshot, error) {
	if g.closed.Load() {
		return nil, ErrClosed
	}
	if !g.snapshots.Supported() && g.router.Agree(ctx) == nil && !g.snapshots.Supported() { // the level may have been raised
		return nil, errNoSnapshots
	}
	held, err := g.snapshots.Take(ctx, spaces...)
	if err != nil {
		return nil, err
	}
	return &gridSnapshot{g, held}, nil
}

// withSnapshot runs read on a snapshot, and again on a new one if read returns errSnapshotLost.
func (g *Grid) withSnapshot(ctx context.Context, spaces []space.ID, read func(*gridSnapshot) error) error {
	for try, wait := 1, backoff.Min; ; try, wait = try+1, backoff.Next(wait) {
		err := func() error {
			s, err := g.takeSnapshot(ctx, spaces...)
			if err != nil {
				return err
			}
			defer s.release()
			return read(s)
		}()
		if !errors.Is(err, errSnapshotLost) || try == snapshotTries || !backoff.Pause(ctx, wait) {
			return err
		}
	}
}

// get returns the entry under a key. Its bytes must not be changed.
func (s *gridSnapshot) get(ctx context.Context, id space.ID, key []byte) (e space.Entry, found bool, err error) {
	es, err := s.held.Get(ctx, []snapshot.Key{{Space: id, Key: key}})
	if err != nil {
		return space.Entry{}, false, err
	}
	return es[0], es[0].Version != 0, nil
}

// search returns up to limit entries that match an encoded filter, archived ones included. Their bytes
// must not be changed.
func (s *gridSnapshot) search(ctx context.Context, def *space.Definition, template, condition []byte, limit int) (found []space.Entry, err error) {
	q := snapshot.Query{Space: def.ID, Template: template, Predicate: condition, Limit: limit, Archive: true}
	for page, err := range s.held.Scan(ctx, q, s.g.partitionsFor(def, &q)...) {
		if err != nil {
			return nil, err
		}
		found = append(found, page...)
	}
	return found, nil
}

// partitionsFor returns the only partition that can have matches, or nil if any can.
func (g *Grid) partitionsFor(def *space.Definition, q *snapshot.Query) []space.PartitionID {
	if p, ok := g.routed(def, q.Template, q.Predicate); ok {
		return []space.PartitionID{p}
	}
	return nil
}

func (s *gridSnapshot) release() { s.held.Release() }
