package postgres

import (
	"bytes"
	"context"
	"errors"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/service/merge"
)

// An ordered sink writes nothing until all partitions are fenced and resynced, which takes some thirty round trips for
// each. The calls here do that for any number of partitions in one transaction of a few round trips. They take only those
// for which no row of a mapped table has to be read or written, and leave the others to Fence and BeginResync.

// bulkSession is a transaction that has locked some partitions, and pipelines its writes.
type bulkSession struct {
	*session
	marks   map[space.PartitionID]*mark
	digests map[space.PartitionID][]byte // missing if none is recorded
	held    map[space.PartitionID]bool   // it has dead letters
	writes  pgx.Batch
}

// FenceMany is Fence for several partitions. It returns the standing or the refusal of each one that it has dealt with.
func (x optionalMethods) FenceMany(ctx context.Context, fences []datapump.Fence) (map[space.PartitionID]datapump.Standing, map[space.PartitionID]error, error) {
	w := x.w
	standings, refused := map[space.PartitionID]datapump.Standing{}, map[space.PartitionID]error{}
	partitions := make([]int16, len(fences))
	for i := range fences {
		partitions[i] = int16(fences[i].Partition)
	}
	err := w.transactBulk(ctx, partitions, func(b *bulkSession) error {
		for _, f := range fences {
			p, m := f.Partition, b.marks[f.Partition]
			digest, recorded := b.digests[p]
			isNew := !recorded && m.history.IsZero() && w.adoptsSettings()
			switch err := m.admit(f.History, f.Epoch); {
			case err != nil:
				refused[p] = err
			case !m.leadsTo(&f):
				refused[p] = b.otherHistory(&f, m)
			case w.sharesRows() && m.seq != 0: // the caller of Fence finds out whether the database has been set back
			case !b.held[p] && (isNew || bytes.Equal(digest, b.digest)):
				standings[p] = datapump.Standing{Seq: m.seq, Settled: m.settled}
				if isNew {
					b.writes.Queue(b.sql.contentPut, int16(p), b.digest)
				}
				if m.history != f.History || m.epoch != f.Epoch {
					b.writes.Queue(b.sql.markFence, int16(p), bytesOf(f.History), int64(f.Epoch))
				}
			}
		}
		return nil
	})
	if err != nil {
		return nil, nil, err
	}
	return standings, refused, nil
}

// ResyncEmpty resyncs partitions from snapshots without entries, one for each target. It returns those that are done.
func (x optionalMethods) ResyncEmpty(ctx context.Context, targets []datapump.Target, snapshots []merge.EmptySnapshot) (done []space.PartitionID, err error) {
	w := x.w
	partitions := make([]int16, len(targets))
	for i := range targets {
		partitions[i] = int16(targets[i].Partition)
	}
	takenOver := 0
	err = w.transactBulk(ctx, partitions, func(b *bulkSession) error {
		rows, err := b.spaceRows(partitions)
		if err != nil {
			return err
		}
		elsewhere := map[space.PartitionID]bool{} // it has rows in a table that a resync would clear
		for _, r := range rows {
			l := b.mapped[r.name]
			elsewhere[r.partition] = elsewhere[r.partition] || l == nil || r.relation != l.table.String()
		}
		for i := range targets {
			to, m := &targets[i], b.marks[targets[i].Partition]
			if elsewhere[to.Partition] || !b.leavesRows(m, to, &snapshots[i]) {
				continue
			}
			if done = append(done, to.Partition); !m.history.IsZero() && m.history != to.History {
				takenOver++
			}
			b.queueResync(m, to, snapshots[i].Spaces)
		}
		b.writes.Queue(b.sql.mappedLock, b.oids())
		b.writes.Queue(b.sql.mappedDrop, b.oids(), b.digest)
		return nil
	})
	if err != nil {
		return nil, err
	}
	if takenOver > 0 {
		w.log.Warn("postgres: partitions were taken over by another history", "sink", w.cfg.Name, "partitions", takenOver)
	}
	return done, nil
}

// leavesRows reports whether a resync from an empty snapshot changes only the writer's own tables.
func (b *bulkSession) leavesRows(m *mark, to *datapump.Target, snapshot *merge.EmptySnapshot) bool {
	switch {
	case b.held[to.Partition], m.admit(to.History, to.Epoch) != nil,
		slices.ContainsFunc(b.w.cfg.Mappings, func(m Mapping) bool { return !b.mapped[m.Space].keeps }),
		slices.ContainsFunc(snapshot.Spaces, func(d space.Definition) bool { return b.mapped[d.Name] == nil }):
		return false
	case m.history == to.History:
		return m.seq >= snapshot.After && m.seq <= to.Seq && (!snapshot.Trimmed || m.seq == 0)
	}
	return m.history.IsZero() || m.history != to.Origin.History // the sink may lack changes of the history before
}

// queueResync has the effect of BeginResync and Finish.
func (b *bulkSession) queueResync(m *mark, to *datapump.Target, spaces []space.Definition) {
	p := int16(to.Partition)
	b.writes.Queue(b.sql.stageDrop, p)
	b.writes.Queue(b.sql.spacesDrop, p)
	for i := range spaces {
		b.writes.Queue(b.sql.spacePut, spaceArguments(to.Partition, &spaces[i], b.mapped[spaces[i].Name])...)
	}
	b.writes.Queue(b.sql.markBuild, p, m.build+1, []byte{}, int64(0))
	b.writes.Queue(b.sql.markReplace, p, bytesOf(to.History), int64(to.Epoch), int64(to.Seq), int64(to.Clock), int64(m.settled))
	b.writes.Queue(b.sql.contentPut, p, b.digest)
}

// transactBulk runs fn with the partitions locked, and then sends its writes. It does nothing if the sink has tables that
// it has created, whose rows are checked partition by partition.
func (w *Writer) transactBulk(ctx context.Context, partitions []int16, fn func(*bulkSession) error) error {
	if slices.ContainsFunc(w.cfg.Mappings, func(m Mapping) bool { return !m.Existing }) {
		return nil
	}
	return w.transact(ctx, func(s *session) error {
		b := &bulkSession{session: s, digests: map[space.PartitionID][]byte{}, held: map[space.PartitionID]bool{}}
		if err := s.checkNumber(); err != nil {
			return err
		}
		if err := b.open(partitions); err != nil {
			return err
		}
		if err := fn(b); err != nil || b.writes.Len() == 0 {
			return err
		}
		return s.tx.SendBatch(ctx, &b.writes).Close()
	})
}

// open locks the partitions, after making the marks that are missing, and reads what is recorded of them.
func (b *bulkSession) open(partitions []int16) (err error) {
	if _, err := b.tx.Exec(b.ctx, b.sql.marksNew, partitions); err != nil {
		return err
	}
	if b.marks, err = b.lock(partitions); err != nil {
		return err
	}
	if len(b.marks) < len(partitions) {
		return errors.New("postgres: watermarks were removed by another client (only the sink may modify its tables)")
	}
	rows, err := b.tx.Query(b.ctx, b.sql.recorded, partitions)
	if err != nil {
		return err
	}
	var p int16
	var digest []byte
	var held bool
	_, err = pgx.ForEachRow(rows, []any{&p, &digest, &held}, func() error {
		if b.held[space.PartitionID(p)] = held; digest != nil {
			b.digests[space.PartitionID(p)] = slices.Clone(digest)
		}
		return nil
	})
	return err
}
