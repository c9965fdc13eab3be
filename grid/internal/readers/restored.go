package readers

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/internal/backups"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/backup"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/entry/private"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/status/overview"
)

// The readers of a restored grid are paused. In a drill they would take the replication slots of the original grid, and a
// look-up would return rows that a sink has yet to bring up to date.

// Reloading is the text of a sink that is pending only while its reader empties its spaces. It has no backup to catch up from.
// It needs space.LevelTables.
const Reloading = "grid: the reader is emptying its spaces, to load them from the tables"

// pause says whether a reader has been waiting since a restore, and whether it must reload its tables first.
type pause struct{ paused, reload bool }

func pauseOf(state *cluster.State, r *cluster.Reader) pause {
	pending := backups.PendingOf(state)
	return pause{pending.HasReader(r.Number, r.Sink), slices.Contains(pending.Reloads, r.Number)}
}

func pausedError(name string) error {
	return fmt.Errorf("reader %s has been paused since the grid was restored (spacegrid reader resume %[1]s)", name)
}

// idle reports that the reader is paused, until ctx ends.
func (r *run) idle(ctx context.Context) error {
	r.progress.update(func(s *overview.Reader) { s.State = overview.ReaderPaused })
	<-ctx.Done()
	return ctx.Err()
}

// unload empties the spaces that the grid owns, and releases the reader. Its next run then loads them as after a loss.
func (r *run) unload(ctx context.Context, db *database) error {
	w, err := r.takeOver(ctx, db.tables)
	for i := 0; err == nil && i < len(db.tables); i++ {
		if db.tables[i].Owner == source.OwnerGrid {
			err = w.empty(ctx, i, w.partitions(func(*position) bool { return true }))
		}
	}
	if err == nil {
		err = backups.EditPending(ctx, r.Node, func(p *backup.Pending) { p.ReleaseReader(r.reader.Number, r.reader.Sink) })
	}
	if err != nil {
		return err
	}
	<-ctx.Done()
	return ctx.Err()
}

// resume answers source.DoResume and source.DoReload. The former leaves a reader with a sink to that sink's catch-up. The latter
// also takes a reader whose sink a cold start has stopped, and pauses it first.
func (m *Manager) resume(ctx context.Context, q *Request) error {
	reader, err := m.named(q.Reader)
	if err != nil {
		return err
	}
	stopped := q.Do == source.DoReload && reader.Sink != 0 && !pauseOf(m.router.State(), reader).paused &&
		source.CheckMissed(ctx, m.Grid.FlushSink, reader.Name) != nil
	if level := m.router.State().Level; stopped && level < space.LevelTables { // an earlier release would try to catch the sink up
		return invalid(fmt.Errorf("keeping the database after a cold start needs level %d, and the grid is at %d (spacegrid upgrade finish)", space.LevelTables, level))
	}
	if q.Do == source.DoReload { // the operator may have tried to keep the grid first
		if err := m.withdrawPrune(access.With(ctx, nil), q.Reader); err != nil {
			return err
		}
	}
	return backups.EditPending(ctx, m.Node, func(p *backup.Pending) {
		if stopped {
			if p.Sinks == nil {
				p.Sinks = map[space.SinkID]string{}
			}
			p.Sinks[reader.Sink] = Reloading
		}
		switch {
		case reader.Sink == 0:
			p.ReleaseReader(reader.Number, 0)
		case q.Do == source.DoReload && p.HasSink(reader.Sink) && !slices.Contains(p.Reloads, reader.Number):
			p.Reloads = append(p.Reloads, reader.Number)
		}
	})
}

func (m *Manager) named(name string) (*cluster.Reader, error) {
	all := m.router.State().Readers
	at := slices.IndexFunc(all, func(r cluster.Reader) bool { return r.Name == name })
	if at < 0 {
		return nil, NoReader(name)
	}
	return &all[at], nil
}

// prune answers source.DoPrune.
func (m *Manager) prune(ctx context.Context, q *Request) (result source.Pruned, err error) {
	pruneTable := func(v *verifier) error {
		t := &v.db.tables[v.table]
		if t.Owner != source.OwnerGrid {
			return nil
		}
		if !t.Scanned() {
			result.Skipped = append(result.Skipped, t.Name)
			return nil
		}
		v.onMissing = func(ctx context.Context, keys [][]byte) error {
			if q.KeepEntries {
				if err := v.refuseCascade(ctx, keys); err != nil {
					return err
				}
			}
			n, err := v.deleteRows(ctx, keys)
			result.Rows += n
			return err
		}
		return v.judgeMissing(ctx)
	}
	err = m.withVerifiers(ctx, q.Reader, func(tables verifiers) error { return tables.each(pruneTable) })
	return result, err
}

// deleteRows loads rows and then deletes their entries, so that the sink deletes the rows in order with all other writes. Both
// steps are conditional, which spares a key that a client writes meanwhile.
func (v *verifier) deleteRows(ctx context.Context, missing [][]byte) (deleted int64, err error) {
	for keys := range slices.Chunk(missing, verifyKeys) {
		rows, err := v.db.lookUp(ctx, v.table, keys)
		if err != nil {
			return deleted, err
		}
		var loads, deletes []space.Op
		for key, value := range rows {
			loads = append(loads, space.Op{
				Code: space.OpPutRow, Mode: space.ModeInsert, Space: v.id, Target: v.reader.Number, Kind: space.KindFields, Key: []byte(key), Value: value,
			})
		}
		err = v.each(ctx, loads, func(op *space.Op, version space.Seq) {
			deletes = append(deletes, space.Op{Code: space.OpTake, Space: v.id, Key: op.Key, Match: version, Target: v.constraintMark()})
		})
		if err == nil {
			err = v.each(ctx, deletes, func(*space.Op, space.Seq) { deleted++ })
		}
		if err != nil {
			return deleted, err
		}
	}
	return deleted, nil
}

// constraintMark lets deleteRows pass the space's foreign keys. It only removes entries that it has just loaded, so the
// constraints hold as they did before.
func (v *verifier) constraintMark() uint64 {
	if def, ok := v.router.State().SpaceByID(v.id); ok && len(def.Constraints) > 0 {
		return private.Space.ConstraintNumber(def)
	}
	return 0
}

// each runs operations as commands of their own, and calls done for those whose condition was met.
func (v *verifier) each(ctx context.Context, ops []space.Op, done func(*space.Op, space.Seq)) error {
	calls, count := make([]*cluster.Call, len(ops)), len(v.router.State().Table)
	for i := range ops {
		calls[i] = &cluster.Call{Partition: space.PartitionOf(ops[i].Key, count), Ops: ops[i : i+1]}
	}
	if len(calls) > 0 {
		v.router.Do(ctx, slices.Clone(calls))
	}
	for i, c := range calls {
		err := c.Err
		if err == nil {
			err = c.Reply.Err()
		}
		if err == nil {
			err = c.Reply.Results[0].Code.Err()
		}
		switch {
		case err == nil:
			done(&ops[i], c.Reply.Results[0].Version)
		case errors.Is(err, space.CodeClaimed.Err()): // a claim or a delay hides the entry from reads, but it exists
		case !errors.Is(err, space.ErrConflict) && !errors.Is(err, space.ErrExists) && !errors.Is(err, space.ErrNotFound):
			return err
		}
	}
	return nil
}
