package postgres

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/grid/space"
)

// Fence binds a partition to a history and an epoch and returns how the sink
// stands in it, as datapump.Sink says.
//
// It waits for a transaction of an earlier leader that is still under way in the
// server: what it returns is final. It fails with a *SchemaError if a mapped table has rows
// of the partition that another sink wrote; BeginResync replaces those.
func (w *Writer) Fence(ctx context.Context, f datapump.Fence) (standing datapump.Standing, err error) {
	defer w.places.Store(nil) // new settings may have dropped some
	err = w.transact(ctx, func(s *session) error {
		if err := s.checkNumber(); err != nil {
			return err
		}
		m, err := s.lockOne(f.Partition)
		if err != nil {
			return err
		}
		if err := m.admit(f.History, f.Epoch); err != nil {
			return err
		}
		if err := s.checkStamps(f.Partition); err != nil {
			return err
		}
		if !m.leadsTo(&f) {
			return s.otherHistory(&f, m)
		}
		if err := s.checkContent(f.Partition, m, f.History); err != nil {
			return err
		}
		standing = datapump.Standing{Seq: m.seq, Settled: m.settled}
		if err := s.stand(f.Partition, &standing); err != nil {
			return err
		}
		if m.history == f.History && m.epoch == f.Epoch {
			return nil
		}
		_, err = s.tx.Exec(ctx, s.sql.markFence, int16(f.Partition), bytesOf(f.History), int64(f.Epoch))
		return err
	})
	if err == nil && standing.Letters > 0 {
		w.exchangeSoon() // whoever wrote them may have ended before a round
	}
	return standing, err
}

// leadsTo reports whether the history of a fence goes on from what the sink holds. Nothing is what a history that began
// with nothing holds at first.
func (m *mark) leadsTo(f *datapump.Fence) bool {
	if m.history.IsZero() {
		return f.History.IsZero() || f.Origin.History.IsZero()
	}
	return m.history == f.History || m.position() == f.Origin
}

// item is a change on its way into the tables.
type item struct {
	partition space.PartitionID
	change    *space.Change
}

// ofSpace reports whether an item changes a space and not an entry.
func ofSpace(x item) bool { return x.change.Op == space.Defined || x.change.Op == space.Dropped }

// refused names an item as one that the database refuses for good.
func (x *item) refused(err error) error {
	return &datapump.PartitionError{Partition: x.partition, Err: &datapump.RefusedError{
		Partition: x.partition, Seq: x.change.Seq, Err: err, Depends: ofOtherRows(err), Settles: duplicate(err),
	}}
}

// Apply writes a batch as datapump.Sink says. A batch has at most one section for
// each partition.
//
// All rows of a table are written by one statement. If the database refuses one of
// them for good, it does not say which: the batch is then written once more, section by
// section and those in ever smaller parts, to find the first change of each that cannot be
// written after those before it. The sections that have none are written.
//
// Afterwards, in a transaction of their own, dead letters are written whose unique values
// have become free.
//
// An ordered batch is written statement by statement instead, and the writer makes the dead letters itself.
func (w *Writer) Apply(ctx context.Context, b *datapump.Batch) error {
	if b.Ordered {
		return w.applyOrdered(ctx, b)
	}
	err := w.applyBatch(ctx, b)
	if _, partly := errors.AsType[*datapump.PartlyRefusedError](err); err != nil && !partly {
		return err
	}
	if slices.ContainsFunc(b.Sections, func(x datapump.Section) bool { return len(x.Dead) > 0 }) {
		w.exchange(ctx) // at once: whoever waits for this batch then finds the rows
	} else {
		w.exchangeSoon()
	}
	return err
}

func (w *Writer) applyBatch(ctx context.Context, b *datapump.Batch) error {
	err := w.transact(ctx, func(s *session) error { return s.apply(b) })
	if _, gap := errors.AsType[*datapump.GapError](err); gap {
		w.setBack("a partition has less than it had")
	}
	if _, named := errors.AsType[*datapump.RefusedError](err); !named && !forGood(err) {
		return err
	}
	var refused []*datapump.RefusedError
	err = w.transact(ctx, func(s *session) (err error) {
		refused, err = s.applyApart(b)
		return err
	})
	if err == nil && len(refused) > 0 {
		err = &datapump.PartlyRefusedError{Refused: refused}
	}
	return err
}

// apply writes a batch.
func (s *session) apply(b *datapump.Batch) error {
	due, known, err := s.admit(b)
	if err != nil || len(due) == 0 {
		return err
	}
	items := make([]item, 0, b.Changes())
	for i := range due {
		if err := s.putLetters(&due[i]); err != nil {
			return err
		}
		items = due[i].appendItems(items)
	}
	if err := s.write(items, known); err != nil {
		return err
	}
	return s.move(due)
}

// applyApart writes the sections of a batch that have nothing to refuse, and returns for
// each of the others what that is.
func (s *session) applyApart(b *datapump.Batch) (refused []*datapump.RefusedError, err error) {
	due, known, err := s.admit(b)
	if err != nil {
		return nil, err
	}
	taken := due[:0]
	for _, x := range due {
		err := s.within(func() error {
			if err := s.putLetters(&x); err != nil {
				return err
			}
			return s.find(x.appendItems(nil), known)
		})
		if why, named := errors.AsType[*datapump.RefusedError](err); named {
			refused = append(refused, why)
		} else if err != nil {
			return nil, err
		} else {
			taken = append(taken, x)
		}
	}
	if len(taken) == 0 {
		return refused, nil
	}
	return refused, s.move(taken)
}

// dueSection is a section that the sink does not have yet, or only up to after.
type dueSection struct {
	*datapump.Section
	after space.Seq
}

// appendItems appends the changes that are new.
func (x *dueSection) appendItems(items []item) []item {
	for i := range x.Changes {
		if x.Changes[i].Seq > x.after {
			items = append(items, item{x.Partition, &x.Changes[i]})
		}
	}
	return items
}

// putLetters writes the letters that are new.
func (s *session) putLetters(x *dueSection) error {
	for i := range x.Dead {
		if x.Dead[i].Seq > x.after {
			if err := s.putLetter(x.Partition, &x.Dead[i]); err != nil {
				return err
			}
		}
	}
	return nil
}

// admit locks the partitions of a batch, checks its sections and returns those that are
// to be written, with the places of the spaces.
func (s *session) admit(b *datapump.Batch) (due []dueSection, known places, err error) {
	partitions := make([]int16, len(b.Sections))
	for i := range b.Sections {
		partitions[i] = int16(b.Sections[i].Partition)
	}
	slices.Sort(partitions)
	if len(slices.Compact(slices.Clone(partitions))) != len(b.Sections) {
		panic("postgres: a batch has two sections of one partition")
	}
	marks, err := s.lock(partitions)
	if err != nil {
		return nil, nil, err
	}
	for i := range b.Sections {
		x := &b.Sections[i]
		m := marks[x.Partition]
		if m == nil {
			m = new(mark)
		}
		if err := m.check(x); err != nil {
			return nil, nil, &datapump.PartitionError{Partition: x.Partition, Err: err}
		}
		if x.Through > m.seq {
			due = append(due, dueSection{x, m.seq})
			s.histories[x.Partition] = x.History
		}
	}
	if len(due) > 0 {
		known, err = s.places(partitions)
	}
	for i := 0; err == nil && i < len(due); i++ {
		err = due[i].checkFolded(known)
	}
	return due, known, err
}

// check refuses a section that does not continue what is stored.
func (m *mark) check(x *datapump.Section) error {
	if err := m.admit(x.History, x.Epoch); err != nil {
		return err
	}
	switch {
	case m.history != x.History:
		return &datapump.ForeignError{Partition: x.Partition, Stored: m.position(), Offered: x.History}
	case x.After > m.seq:
		return &datapump.GapError{Partition: x.Partition, Has: m.seq, After: x.After}
	case x.Through > m.seq && x.Settled != m.settled &&
		slices.ContainsFunc(x.Dead, func(l datapump.DeadLetter) bool { return l.Parked }):
		return datapump.ErrSettled
	}
	return nil
}

// move writes the new watermarks. They are locked and have been checked; that the
// statement checks again keeps a mistake here from becoming one in the data. It also
// looks whether the rows of the partitions are still those of the present settings:
// another member may have others already, or a table was recreated.
func (s *session) move(sections []dueSection) error {
	var a [5]array
	for i, oid := range []uint32{pgtype.Int2OID, pgtype.ByteaOID, pgtype.Int8OID, pgtype.Int8OID, pgtype.Int8OID} {
		a[i].reset(oid)
	}
	for _, x := range sections {
		a[0].addInt16(int16(x.Partition))
		a[1].addBytes(x.History[:])
		a[2].addInt64(int64(x.Epoch))
		a[3].addInt64(int64(x.Through))
		a[4].addInt64(int64(x.Clock))
	}
	n, err := s.exec(s.sql.markMove, a[0].bytes(), a[1].bytes(), a[2].bytes(), a[3].bytes(), a[4].bytes(), s.digest)
	if err == nil && n != int64(len(sections)) {
		err = fmt.Errorf("postgres: %d watermarks of %d moved under their locks (the sink's settings or tables have changed, and it is fenced again; else leave the tables to the writer)", n, len(sections))
	}
	return err
}

// place is a space of a partition.
type place struct {
	partition space.PartitionID
	space     space.ID
}

// places says where the entries of the defined spaces rest.
type places map[place]*layout

// places reads them for some partitions.
func (s *session) places(partitions []int16) (places, error) {
	rows, err := s.spaceRows(partitions)
	known := make(places, len(rows))
	for i := range rows {
		known[place{rows[i].partition, rows[i].id}] = s.layout(rows[i].name)
	}
	return known, err
}

// find writes items in parts, each in a savepoint, and halves a part that is
// refused until the change at fault is alone. It returns nil if no change is:
// what was refused together goes one after the other. A command is taken apart only
// if it is refused by itself: its changes may need each other.
func (s *session) find(items []item, known places) error {
	before := maps.Clone(known)
	err := s.within(func() error { return s.write(items, known) })
	if _, named := errors.AsType[*datapump.RefusedError](err); err == nil || !named && !forGood(err) {
		return err
	}
	if len(items) == 1 {
		if _, named := errors.AsType[*datapump.RefusedError](err); named {
			return err
		}
		return items[0].refused(err)
	}
	clear(known)
	maps.Copy(known, before)
	half := middle(items)
	if err := s.find(items[:half], known); err != nil {
		return err
	}
	return s.find(items[half:], known)
}

// middle returns where to halve items: between two commands, if there are two.
func middle(items []item) int {
	half := len(items) / 2
	for at := half; at > 0; at-- {
		if items[at-1].change.More == 0 {
			return at
		}
	}
	for at := half + 1; at < len(items); at++ {
		if items[at-1].change.More == 0 {
			return at
		}
	}
	return half
}
