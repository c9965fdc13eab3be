package postgres

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"maps"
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
		if err := s.dropStage(to.Partition); err != nil {
			return err
		}
		if _, err := s.tx.Exec(ctx, s.sql.markBuild, int16(to.Partition), r.build, bytesOf(to.History), int64(to.Epoch)); err != nil {
			return err
		}
		// A history that began where the sink stands continues it.
		continues := m.history == to.History || !m.history.IsZero() && m.position() == to.Origin
		r.after, r.skips = m.seq, continues && slices.ContainsFunc(s.layouts(), func(l *layout) bool { return l.keeps })
		if !r.skips {
			return nil
		}
		return r.stageLetters(s)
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
	// skips says that a table keeps rows, and needs the changes after the watermark.
	skips bool
	after space.Seq
	// elements says that some have been put aside.
	elements bool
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
		changes := make([]space.Change, len(entries))
		for i, e := range entries {
			changes[i] = space.Change{
				Seq: e.Version, Op: space.Written, Space: def.ID, Kind: e.Kind, Key: e.Key, Value: e.Value,
				Order: e.Order, Deadline: e.Deadline, Attempts: e.Attempts,
			}
			if l.keeps {
				continue // it has to replace a skipped change of its key, so Finish refuses it
			}
			trial.reset()
			if why := trial.addRow(&row{partition: r.to.Partition, space: def.ID, entry: e}); why != nil {
				return &datapump.PartitionError{Partition: r.to.Partition, Err: &datapump.RefusedError{
					Partition: r.to.Partition, Seq: e.Version, Err: why,
				}}
			}
		}
		r.defs[def.ID] = def.Clone()
		return r.stage(s, def.ID, changes)
	})
}

// SkipsAfter tells the pump from where the tables that keep rows need the changes.
func (r *resync) SkipsAfter() (space.Seq, bool) { return r.after, r.skips }

// WriteSkipped stages changes between the watermark and the snapshot, if their table keeps rows. The
// snapshot's entries then replace them, so what remains are deletes and the last writes of entries
// that have ended.
func (r *resync) WriteSkipped(ctx context.Context, def *space.Definition, changes []space.Change) error {
	return r.w.transact(ctx, func(s *session) error {
		if _, err := r.current(s); err != nil {
			return err
		}
		return r.stageLast(s, s.layout(def.Name), def.ID, changes)
	})
}

// stageLetters treats dead letters as skipped changes, since the resync discards the letters.
func (r *resync) stageLetters(s *session) error {
	known, err := s.places([]int16{int16(r.to.Partition)})
	if err != nil {
		return err
	}
	bySpace := map[space.ID][]space.Change{}
	err = s.eachLetter(r.to.Partition, func(l *datapump.DeadLetter) {
		if c, _, err := space.DecodeChange(l.Change); err == nil && len(c.Key) > 0 { // eachLetter has decoded it once
			bySpace[c.Space] = append(bySpace[c.Space], c)
		}
	})
	for at, l := range known {
		if err == nil {
			err = r.stageLast(s, l, at.space, bySpace[at.space])
		}
	}
	return err
}

// stageLast stages the last change of each key that affects its row, if the table keeps rows.
func (r *resync) stageLast(s *session, l *layout, id space.ID, changes []space.Change) error {
	if !l.keeps {
		return nil
	}
	last := map[string]space.Change{}
	for _, c := range changes {
		if !l.ignores(&c) {
			c.More, c.Before, c.Txn = 0, nil, space.TxnID{} // it stands alone from here on
			last[string(c.Key)] = c
		}
	}
	return r.stage(s, id, slices.Collect(maps.Values(last)))
}

// stage puts changes with distinct keys into the table stage, in place of earlier ones.
func (r *resync) stage(s *session, id space.ID, changes []space.Change) error {
	if len(changes) == 0 {
		return nil
	}
	var keys, encoded array
	keys.reset(pgtype.ByteaOID)
	encoded.reset(pgtype.ByteaOID)
	for i := range changes {
		keys.addBytes(changes[i].Key)
		encoded.end(changes[i].Append(encoded.begin()))
	}
	be := binary.BigEndian
	_, err := s.exec(s.sql.stagePut, be.AppendUint16(nil, uint16(r.to.Partition)), be.AppendUint64(nil, uint64(r.build)), be.AppendUint32(nil, uint32(id)),
		keys.bytes(), encoded.bytes())
	return err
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
		return r.conclude(s, m, distinctLetters(slices.Concat(dead, x.dead)), len(x.dead) > 0)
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

// distinctLetters drops repeated letters: a filter may refuse an entry that the table has refused before.
func distinctLetters(letters []datapump.DeadLetter) []datapump.DeadLetter {
	slices.SortStableFunc(letters, func(a, b datapump.DeadLetter) int { return cmp.Compare(a.Seq, b.Seq) })
	return slices.CompactFunc(letters, func(a, b datapump.DeadLetter) bool { return a.Seq == b.Seq })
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
	if err := r.replaceElements(s); err != nil {
		return err
	}
	if err := s.dropStage(r.to.Partition); err != nil {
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
		if err := s.dropStage(r.to.Partition); err != nil {
			return err
		}
		_, err := s.tx.Exec(ctx, s.sql.markBuild, int16(r.to.Partition), r.build, []byte{}, int64(0))
		return err
	})
}
