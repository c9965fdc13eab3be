package resp

import (
	"errors"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
)

// A transaction that only reads, from several partitions, is read all at once and then
// checked all at once. A check fails if the entry has changed since it was read, or if a
// transaction that is being decided changes it. So if all hold, there was a moment
// between the reads and the checks at which all entries were as they were read, and no
// other transaction was in force in a part of them.

// snapshotTries is how often a snapshot is taken until the transaction is composed as a
// draft, which others get in the way of as well, but which waits for them.
const snapshotTries = 4

// snapshot is the reads of a transaction and what they found. It takes the place of a
// batch in a dialog.
type snapshot struct {
	d     *dialog
	parts []*grid.Batch // all but the last have run
	reads []lookedUp
	bytes int
	err   error // why there can be no snapshot
}

// lookedUp is an entry that was looked for. Its key is nil if the read was refused.
type lookedUp struct {
	space space.ID
	key   []byte
	part  *grid.Batch
	at    int
}

var _ operations = (*snapshot)(nil)

// Do implements operations. There is nothing to be done but reading.
func (x *snapshot) Do(space.Op) int { panic("resp: a snapshot is to change something") }

// Get implements operations.
func (x *snapshot) Get(id space.ID, key []byte) int {
	part := x.part()
	return x.add(lookedUp{space: id, key: key, part: part, at: part.Get(id, key)})
}

// Refuse implements operations.
func (x *snapshot) Refuse(err error) int {
	part := x.part()
	return x.add(lookedUp{part: part, at: part.Refuse(err)})
}

func (x *snapshot) add(r lookedUp) int {
	x.reads = append(x.reads, r)
	return len(x.reads) - 1
}

// Result implements operations.
func (x *snapshot) Result(at int) (space.Result, error) {
	return x.reads[at].part.Result(x.reads[at].at)
}

// Entry implements operations.
func (x *snapshot) Entry(at int) (space.Entry, error) {
	return x.reads[at].part.Entry(x.reads[at].at)
}

// Len implements operations.
func (x *snapshot) Len() int { return len(x.reads) }

// Reset implements operations.
func (x *snapshot) Reset() { x.parts, x.reads, x.bytes = nil, nil, 0 }

// part returns the batch for the next read. One that is full runs before there is another,
// so that what the snapshot holds is known in time.
func (x *snapshot) part() *grid.Batch {
	if n := len(x.parts); n > 0 && x.parts[n-1].Len() < dialogBatch {
		return x.parts[n-1]
	}
	x.run()
	x.parts = append(x.parts, x.d.commands.grid.NewBatch())
	return x.parts[len(x.parts)-1]
}

// run carries out the last batch.
func (x *snapshot) run() {
	if len(x.parts) == 0 || x.err != nil {
		return
	}
	b := x.parts[len(x.parts)-1]
	x.d.run(b)
	for at := range b.Len() {
		e, err := b.Entry(at)
		if x.bytes += len(e.Value); x.bytes > draftReplyBytes {
			x.err = errDraftReplies
		}
		if errors.Is(err, grid.ErrUnavailable) {
			x.err = err
		}
	}
}

// check reports whether everything, and the watched keys, is as it was read. It fails with
// errWatched if a watched key is not, and with errDraftOvertook if another one is not.
func (x *snapshot) check(watches []watched) error {
	b := x.d.commands.grid.NewBatch()
	for _, w := range watches {
		// Without the space, which is the number 0, the check fails.
		id, _ := x.d.spaceOf(w.db)
		b.Do(space.Op{Code: space.OpCheck, Space: id, Key: w.key, Match: w.version})
	}
	for at, r := range x.reads {
		e, err := x.Entry(at)
		switch {
		case r.key == nil:
		case err == nil || isNotFound(err):
			b.Do(space.Op{Code: space.OpCheck, Space: r.space, Key: r.key, Match: e.Version})
		default:
			return err
		}
	}
	x.d.run(b)
	for at := range b.Len() {
		switch r, err := b.Result(at); {
		case err == nil:
		case errors.Is(err, grid.ErrIndeterminate): // a check has no effect
			return grid.ErrUnavailable
		case r.Code == space.OK:
			return err
		case at < len(watches) && r.Code != space.CodeLocked:
			return errWatched
		default:
			return errDraftOvertook
		}
	}
	return nil
}

// onlyReads reports whether a snapshot can carry a transaction.
func (d *dialog) onlyReads(commands []Command) bool {
	for _, c := range commands {
		spec, _ := d.commands.table.Resolve(c)
		if a := d.commands.actions[spec]; a.takesSteps(c) || a.stage != nil && spec.Flags&Write != 0 {
			return false
		}
	}
	return true
}

// takeSnapshot carries out a transaction that only reads and replies. It reports false,
// having done nothing, if others kept changing what was read.
func (d *dialog) takeSnapshot(commands []Command, watches []watched) bool {
	db, batch := d.session.DB(), d.batch
	d.held = true
	defer func() {
		d.batch, d.held = batch, false
		clear(d.pending)
		d.pending = d.pending[:0]
		d.desk.reads.clear()
	}()
	for range snapshotTries {
		clear(d.pending)
		d.pending = d.pending[:0]
		x := &snapshot{d: d}
		d.batch = x
		for _, c := range commands {
			d.stageQueued(c)
		}
		x.run()
		err := x.err
		if err == nil {
			err = x.check(watches)
		}
		if err == nil {
			d.out.Array(len(commands))
			d.answer()
			return true
		}
		d.session.Select(db)
		if !errors.Is(err, errDraftOvertook) {
			d.uncommitted(err)
			return true
		}
	}
	return false
}
