package postgres

import (
	"context"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/grid/space"
)

// BeginResync starts to put a partition aside in the table stage. What an earlier
// resync left there is removed.
func (w *Writer) BeginResync(ctx context.Context, to datapump.Target) (datapump.Resync, error) {
	r := &resync{w: w, to: to, defs: map[space.ID]space.Definition{}}
	err := w.transact(ctx, func(s *session) error {
		m, err := s.lockOne(to.Partition)
		if err != nil {
			return err
		}
		if err := m.admit(to.History, to.Epoch); err != nil {
			return err
		}
		r.build = m.build + 1
		if _, err := s.tx.Exec(ctx, s.sql.stageDrop, int16(to.Partition)); err != nil {
			return err
		}
		_, err = s.tx.Exec(ctx, s.sql.markBuild, int16(to.Partition), r.build, bytesOf(to.History), int64(to.Epoch))
		return err
	})
	if err != nil {
		return nil, err
	}
	return r, nil
}

// resync replaces one partition.
type resync struct {
	w     *Writer
	to    datapump.Target
	build int64
	defs  map[space.ID]space.Definition // of the spaces written so far
	// cleared says that an earlier pass has removed all rows that are not put aside, so
	// that what is written may be removed from there.
	cleared bool
}

// current locks the partition and returns its mark, or ErrFenced if the resync is
// no longer the one under way.
func (r *resync) current(s *session) (*mark, error) {
	m, err := s.lockOne(r.to.Partition)
	if err != nil {
		return nil, err
	}
	if m.build != r.build || m.buildHistory != r.to.History {
		return nil, fmt.Errorf("%w: another resync of partition %d came between", datapump.ErrFenced, r.to.Partition)
	}
	err = m.admit(r.to.History, r.to.Epoch)
	return m, err
}

// Write puts entries of a space aside. It refuses an entry that no row of the
// space's table can hold; what only the table itself can refuse, it refuses in
// Finish.
func (r *resync) Write(ctx context.Context, def *space.Definition, entries []space.Entry) error {
	return r.w.transact(ctx, func(s *session) error {
		if _, err := r.current(s); err != nil {
			return err
		}
		l := s.layout(def.Name)
		trial := newRowSet(l)
		var keys, whole array
		keys.reset(pgtype.ByteaOID)
		whole.reset(pgtype.ByteaOID)
		for i := range entries {
			e := entries[i]
			e.Claimed = false // a claim does not outlive the grid
			trial.reset()
			if why := trial.addRow(&row{partition: r.to.Partition, space: def.ID, entry: e}); why != nil {
				return &datapump.PartitionError{Partition: r.to.Partition, Err: &datapump.RefusedError{
					Partition: r.to.Partition, Seq: e.Version, Err: why,
				}}
			}
			keys.addBytes(e.Key)
			whole.end(space.AppendEntry(whole.begin(), &e))
		}
		r.defs[def.ID] = def.Clone()
		if len(entries) == 0 {
			return nil
		}
		var at [3]array
		for i, oid := range []uint32{pgtype.Int2OID, pgtype.Int8OID, pgtype.Int4OID} {
			at[i].reset(oid)
		}
		at[0].addInt16(int16(r.to.Partition))
		at[1].addInt64(r.build)
		at[2].addInt32(int32(def.ID))
		const firstElement = arrayHeader + 4
		_, err := s.exec(s.sql.stagePut, at[0].bytes()[firstElement:], at[1].bytes()[firstElement:], at[2].bytes()[firstElement:],
			keys.bytes(), whole.bytes())
		return err
	})
}

// Finish makes the tables hold what was put aside, in one transaction: rows of the sink that
// are not in it are removed, all others written. Its duration is that of writing
// the partition.
func (r *resync) Finish(ctx context.Context, dead []datapump.DeadLetter) error {
	_, err := r.finish(ctx, dead, &pass{})
	return err
}

// FinishPart does that, but for what rows of other partitions are in the way of.
func (r *resync) FinishPart(ctx context.Context, dead []datapump.DeadLetter, halvings int) (int, error) {
	return r.finish(ctx, dead, &pass{patient: true, halvings: halvings})
}

func (r *resync) finish(ctx context.Context, dead []datapump.DeadLetter, x *pass) (int, error) {
	var before space.Position
	err := r.w.transact(ctx, func(s *session) error {
		m, err := r.current(s)
		if err != nil {
			return err
		}
		if m.history == r.to.History && m.seq > r.to.Seq {
			return fmt.Errorf("%w: partition %d has come to %d meanwhile, beyond %d", datapump.ErrFenced, r.to.Partition, m.seq, r.to.Seq)
		}
		before = m.position()
		if err := r.replace(s, x); err != nil {
			return err
		}
		if x.waiting > 0 {
			// The rows are of neither state now. If this resync does not come to its end,
			// whoever fences begins another one.
			_, err := s.tx.Exec(s.ctx, s.sql.contentPut, int16(r.to.Partition), []byte{})
			return err
		}
		return r.conclude(s, m, slices.Concat(dead, x.dead), len(x.dead) > 0)
	})
	if forGood(err) {
		// Something else in the database keeps a row that has to go.
		return 0, &datapump.PartitionError{Partition: r.to.Partition, Err: err}
	}
	if err != nil {
		return 0, err
	}
	if x.waiting > 0 {
		r.cleared = r.cleared || x.cleared
		return x.waiting, nil
	}
	if !before.History.IsZero() && before.History != r.to.History {
		r.w.log.Warn("postgres: a partition was taken over by another history", "sink", r.w.cfg.Name, "partition", r.to.Partition,
			"epoch", r.to.Epoch, "seq", r.to.Seq, "history", r.to.History.String(),
			"replaced_history", before.History.String(), "replaced_seq", before.Seq)
	}
	r.w.exchangeSoon()
	if len(x.dead) > 0 {
		r.w.exchange(ctx)
		// The replacement is in force, but the caller does not know of these
		// letters: it has to ask how the sink stands.
		return 0, &datapump.PartitionError{Partition: r.to.Partition, Err: fmt.Errorf(
			"%w: a resync has laid %d entries aside that the database refuses, the first with: %s", datapump.ErrSettled, len(x.dead), x.dead[0].Reason)}
	}
	return 0, nil
}

// conclude makes what was written the partition's state, with its letters. more says that
// some of them are not known to the pump.
func (r *resync) conclude(s *session, m *mark, letters []datapump.DeadLetter, more bool) error {
	if err := r.lay(s, letters); err != nil {
		return err
	}
	settled := m.settled
	if more {
		settled++
	}
	if _, err := s.tx.Exec(s.ctx, s.sql.stageDrop, int16(r.to.Partition)); err != nil {
		return err
	}
	if _, err := s.tx.Exec(s.ctx, s.sql.markReplace, int16(r.to.Partition), bytesOf(r.to.History), int64(r.to.Epoch),
		int64(r.to.Seq), int64(r.to.Clock), int64(settled)); err != nil {
		return err
	}
	if err := s.putContent(r.to.Partition); err != nil {
		return err
	}
	return s.forgetFormer(s.ctx, s.tx)
}

// lay makes letters those of the partition: what the ones from before led to is in
// the replacement.
func (r *resync) lay(s *session, letters []datapump.DeadLetter) error {
	if _, err := s.tx.Exec(s.ctx, s.sql.lettersDrop, int16(r.to.Partition)); err != nil {
		return err
	}
	for i := range letters {
		if err := s.putLetter(r.to.Partition, &letters[i]); err != nil {
			return err
		}
	}
	return nil
}

// Abort removes what was put aside. If that fails, the next resync does it.
func (r *resync) Abort() {
	ctx, cancel := context.WithTimeout(context.Background(), r.w.cfg.StatementTimeout)
	defer cancel()
	_ = r.w.transact(ctx, func(s *session) error {
		if _, err := r.current(s); err != nil {
			return err
		}
		if _, err := s.tx.Exec(ctx, s.sql.stageDrop, int16(r.to.Partition)); err != nil {
			return err
		}
		_, err := s.tx.Exec(ctx, s.sql.markBuild, int16(r.to.Partition), r.build, []byte{}, int64(0))
		return err
	})
}
