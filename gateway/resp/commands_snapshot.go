package resp

import (
	"cmp"
	"errors"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
	"github.com/spacegrid/spacegrid/internal/service/snapshot"
)

// A read-only transaction across partitions reads its keys and its watched keys as joined reads in a
// snapshot.Scope, so they are all of one instant and never conflict.
//
// Below space.LevelSnapshots it reads all its keys and then validates all their
// versions. Validation fails if an entry has changed since it was read, or if a prepared
// transaction is about to change it. If all checks pass, there was an instant between the reads and
// the checks at which every entry had the value that was read, and no other transaction was partly
// applied to them.

// snapshotTries is the number of attempts before the transaction falls back to an overlay. An
// overlay also suffers from contention, but it waits for the conflicting transactions.
const snapshotTries = 4

var (
	errNeedsTransact = errors.New("resp: the transaction uses a structure")
	errTxnConflict   = errors.New("resp: others have changed what the transaction has read")
)

// readSnapshot holds the reads of a read-only transaction and their results. It replaces the batch
// of a connState.
type readSnapshot struct {
	cs    *connState
	parts []*grid.Batch // all but the last have run
	reads []snapshotRead
	bytes int
	err   error // why the snapshot failed
	// scope is nil if the reads have to be validated.
	scope *snapshot.Scope
}

// snapshotRead is one read of a readSnapshot. Its key is nil if the read was rejected.
type snapshotRead struct {
	space space.ID
	key   []byte
	part  *grid.Batch
	at    int
	// ofHash marks a read of an entry that stands for a request for the fields of a hash.
	ofHash bool
}

var _ opBatch = (*readSnapshot)(nil)

// Do implements opBatch for reads of structures. A snapshot has no elements, so it serves only a hash that is an entry
// of fields. Otherwise it fails with errNeedsTransact.
func (snap *readSnapshot) Do(op space.Op) int {
	req, err := structure.Decode(op.Value)
	if op.Code != space.OpStructure || err != nil || structure.Writes(req) {
		panic("resp: a snapshot is to change something")
	}
	if structure.KindOf(req) != structure.Map {
		snap.err = errNeedsTransact
	}
	at := snap.Get(op.Space, op.Key)
	snap.reads[at].ofHash = true
	return at
}

// Get implements opBatch.
func (snap *readSnapshot) Get(id space.ID, key []byte) int {
	part := snap.part()
	r := snapshotRead{space: id, key: key, part: part}
	if snap.scope != nil {
		snap.err = cmp.Or(snap.err, snap.cs.checkKnownMode(aTransaction))
		r.at = part.GetMany(id, key)
	} else {
		r.at = part.Get(id, key)
	}
	return snap.add(r)
}

// Refuse implements opBatch.
func (snap *readSnapshot) Refuse(err error) int {
	part := snap.part()
	return snap.add(snapshotRead{part: part, at: part.Refuse(err)})
}

func (snap *readSnapshot) add(r snapshotRead) int {
	snap.reads = append(snap.reads, r)
	return len(snap.reads) - 1
}

// Result implements opBatch.
func (snap *readSnapshot) Result(at int) (space.Result, error) {
	r, err := snap.reads[at].part.Result(snap.reads[at].at)
	if err == nil && snap.reads[at].ofHash && r.Entries[0].Kind != space.KindFields {
		return space.Result{Code: space.CodeWrongKind}, space.ErrWrongKind
	}
	return r, err
}

// metMap reports whether a read of a hash has found a map.
func (snap *readSnapshot) metMap() bool {
	for at, r := range snap.reads {
		if e, _ := snap.Entry(at); r.ofHash && e.Kind == space.KindMap {
			return true
		}
	}
	return false
}

// Entry implements opBatch.
func (snap *readSnapshot) Entry(at int) (space.Entry, error) {
	return snap.reads[at].part.Entry(snap.reads[at].at)
}

// Len implements opBatch.
func (snap *readSnapshot) Len() int { return len(snap.reads) }

// Reset implements opBatch.
func (snap *readSnapshot) Reset() { snap.parts, snap.reads, snap.bytes = nil, nil, 0 }

// part returns the batch for the next read. A full batch runs before the next one is started, so
// that the size limit is detected early.
func (snap *readSnapshot) part() *grid.Batch {
	if n := len(snap.parts); n > 0 && snap.parts[n-1].Len() < pipelineMaxOps {
		return snap.parts[n-1]
	}
	if snap.scope != nil && len(snap.parts) > 0 {
		snap.scope.Several = true
	}
	snap.run()
	snap.parts = append(snap.parts, snap.cs.commands.grid.NewBatch())
	return snap.parts[len(snap.parts)-1]
}

// run executes the last batch.
func (snap *readSnapshot) run() {
	if len(snap.parts) == 0 || snap.err != nil {
		return
	}
	b := snap.parts[len(snap.parts)-1]
	ctx := snap.cs.ctx
	if snap.scope != nil {
		snap.cs.setContext(snapshot.WithScope(ctx, snap.scope))
	}
	snap.cs.run(b)
	snap.cs.setContext(ctx)
	for at := range b.Len() {
		e, err := b.Entry(at)
		if snap.bytes += len(e.Value); snap.bytes > txnReplyBytes {
			snap.err = errTxnReplyLimit
		}
		if errors.Is(err, grid.ErrUnavailable) {
			snap.err = err
		}
	}
}

// finish runs the remaining reads. It returns errWatched if a watched key has changed, and
// errTxnConflict if the transaction has to run again.
func (snap *readSnapshot) finish(watches []watchedKey) error {
	if snap.scope == nil {
		if snap.run(); snap.err != nil {
			return snap.err
		}
		return snap.check(watches)
	}
	defer snap.scope.Close()
	first := snap.Len()
	for _, w := range watches {
		id, err := snap.cs.spaceOf(w.db)
		if isNotFound(err) {
			return errWatched
		}
		snap.err = cmp.Or(snap.err, err)
		snap.Get(id, w.key)
	}
	if snap.run(); snap.err != nil {
		return snap.err
	}
	for at, r := range snap.reads {
		switch e, err := snap.Entry(at); {
		case r.key == nil:
		case err != nil && !isNotFound(err):
			return err
		case at >= first && e.Version != watches[at-first].version:
			return errWatched
		}
	}
	return nil
}

// check validates the reads and the watched keys. It returns errWatched if a watched key has
// changed, and errTxnConflict if another key has changed or any key is locked.
func (snap *readSnapshot) check(watches []watchedKey) error {
	b := snap.cs.commands.grid.NewBatch()
	for _, w := range watches {
		// If the space does not exist, id is 0 and the check fails.
		id, _ := snap.cs.spaceOf(w.db)
		b.Do(space.Op{Code: space.OpCheck, Space: id, Key: w.key, Match: w.version})
	}
	for at, r := range snap.reads {
		e, err := snap.Entry(at)
		switch {
		case r.key == nil:
		case err == nil || isNotFound(err):
			b.Do(space.Op{Code: space.OpCheck, Space: r.space, Key: r.key, Match: e.Version})
		default:
			return err
		}
	}
	snap.cs.run(b)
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
			return errTxnConflict
		}
	}
	return nil
}

// onlyReads reports whether a transaction can run as a readSnapshot.
func (cs *connState) onlyReads(commands []Command) bool {
	for _, c := range commands {
		spec, _ := cs.commands.table.Resolve(c)
		if a := cs.commands.actions[spec]; a.takesSteps(c) || a.stage != nil && spec.Flags&Write != 0 {
			return false
		}
	}
	return true
}

// takeSnapshot runs a read-only transaction and replies. If every attempt conflicts, or it
// reads elements, it returns false and has done nothing.
func (cs *connState) takeSnapshot(commands []Command, watches []watchedKey) bool {
	db, batch := cs.session.DB(), cs.batch
	cs.holdReplies = true
	defer func() {
		cs.batch, cs.holdReplies = batch, false
		clear(cs.pending)
		cs.pending = cs.pending[:0]
		cs.buf.reads.clear()
	}()
	for range snapshotTries {
		clear(cs.pending)
		cs.pending = cs.pending[:0]
		snap := &readSnapshot{cs: cs}
		if engine.Router(cs.commands.grid).State().Level >= space.LevelSnapshots {
			snap.scope = &snapshot.Scope{}
		}
		cs.batch = snap
		for _, c := range commands {
			cs.stageQueued(c)
		}
		err := snap.finish(watches)
		if err == nil && !snap.metMap() {
			cs.beginExecReply(commands)
			cs.writeReplies()
			return true
		}
		cs.session.Select(db)
		if err == nil || errors.Is(err, errNeedsTransact) {
			return false
		}
		if !errors.Is(err, errTxnConflict) {
			cs.replyTxnError(err)
			return true
		}
	}
	return false
}
