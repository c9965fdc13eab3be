package resp

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
)

// MULTI, EXEC and WATCH.
//
// Other clients see all of a transaction or none of it. As in Redis, a command that fails inside a
// transaction does not roll back the others.
//
// EXEC takes one of three paths:
//
//   - If all keys, including the watched ones, are in one partition and no command is multi-step,
//     the transaction is sent to that partition as one command.
//   - Otherwise, a read-only transaction uses a readSnapshot.
//   - Any other transaction runs on a txnOverlay, which is also the fallback of the first two
//     paths.
//
// Without watched keys, the single command is a joint batch: its operations may fail individually,
// but a lock or a size limit aborts all of it. With watched keys, or below space.LevelAtomic, it is
// an atomic batch that starts by checking the watched versions, and any failure aborts it. If a
// check fails, the reply is null. After any other abort nothing has taken effect, and the
// transaction runs on an overlay. Only [grid.Batch.Outcome] says which of these has happened.

// maxWatchedKeys limits the keys that one session watches.
const maxWatchedKeys = 1024

func transactionActions() map[string]commandAction {
	return map[string]commandAction{
		"discard": {local: discard, immediate: true},
		"exec":    {local: execute, immediate: true},
		"multi":   {local: multi, immediate: true},
		"unwatch": {local: func(cs *connState, _ Command) { cs.watched = nil; cs.out.OK() }},
		"watch":   {local: watch, immediate: true},
	}
}

// watchedKey is a key and its version at the time of WATCH, or 0 if it was absent. It owns its
// bytes.
type watchedKey struct {
	db      int
	key     []byte
	version space.Seq
}

// queue stores a command until EXEC. A barred command fails the transaction instead.
func (cs *connState) queue(c Command, spec *Spec, barred bool) {
	switch {
	case barred:
		cs.session.Queue.Failed = true
		cs.error("ERR '" + spec.Name + "' in this form takes several steps and cannot be part of MULTI")
	case !cs.session.Queue.Add(c):
		cs.error(fmt.Sprintf("ERR the transaction is too large: MULTI takes at most %d commands, of %d bytes together (EXEC will run none of them; "+
			"split it, or use commands with several keys)", cs.session.Queue.maxCommands, cs.session.Queue.maxBytes))
	default:
		cs.out.Status("QUEUED")
	}
}

func multi(cs *connState, _ Command) {
	if cs.session.Queue != nil {
		cs.error("ERR MULTI calls can not be nested")
		return
	}
	cs.session.Multi()
	cs.out.OK()
}

func discard(cs *connState, _ Command) {
	if cs.session.Queue == nil {
		cs.error("ERR DISCARD without MULTI")
		return
	}
	cs.session.Queue, cs.watched = nil, nil
	cs.out.OK()
}

func watch(cs *connState, c Command) {
	if cs.session.Queue != nil {
		cs.error("ERR WATCH inside MULTI is not allowed")
		return
	}
	if len(cs.watched)+len(c.Args)-1 > maxWatchedKeys {
		cs.error("ERR too many watched keys")
		return
	}
	db := cs.session.DB()
	_, err := cs.spaceOf(db)
	if errors.Is(err, space.ErrNotFound) {
		_, err = cs.createSpace(db)
	}
	if err := cmp.Or(err, cs.checkKnownMode(aTransaction)); err != nil {
		cs.fail(err)
		return
	}
	for _, key := range c.Args[1:] {
		if slices.ContainsFunc(cs.watched, func(w watchedKey) bool { return w.db == db && bytes.Equal(w.key, key) }) {
			continue
		}
		e, ok, err := cs.lookup(key)
		if err != nil {
			cs.fail(err)
			return
		}
		w := watchedKey{db: db, key: slices.Clone(key)}
		if ok {
			w.version = e.Version
		}
		cs.watched = append(cs.watched, w)
	}
	cs.out.OK()
}

func execute(cs *connState, _ Command) {
	queue := cs.session.Queue
	if queue == nil {
		cs.error("ERR EXEC without MULTI")
		return
	}
	watches := cs.watched
	cs.session.Queue, cs.watched = nil, nil
	if queue.Failed {
		cs.error("EXECABORT Transaction discarded because of previous errors.")
		return
	}
	if err := cs.stillPermitted(queue.Commands()); err != nil {
		cs.fail(err)
		return
	}
	commands := queue.Commands()
	switch {
	case cs.isOneCommand(commands, watches) && cs.transact(commands, watches):
		cs.commands.transactions.Count(false)
	case cs.onlyReads(commands) && cs.takeSnapshot(commands, watches):
		_, same := cs.locate(commands, watches)
		cs.commands.transactions.Count(!same)
	default:
		cs.execOnOverlay(commands, watches)
	}
}

// isOneCommand reports whether a transaction fits into one command of one partition.
func (cs *connState) isOneCommand(commands []Command, watches []watchedKey) bool {
	for _, c := range commands {
		spec, _ := cs.commands.table.Resolve(c)
		if a := cs.commands.actions[spec]; a.takesSteps(c) {
			return false
		}
	}
	keys, same := cs.locate(commands, watches)
	return keys <= space.MaxOps && same
}

// transact sends a transaction as one command and replies. If that command is aborted and the
// caller must fall back to an overlay, transact returns false and has neither replied nor changed
// anything.
func (cs *connState) transact(commands []Command, watches []watchedKey) bool {
	db := cs.session.DB()
	b := cs.commands.grid.NewAtomicBatch()
	cs.batch, cs.holdReplies, cs.declined = b, true, &declinedOps{}
	defer func() {
		cs.batch, cs.holdReplies, cs.declined = nil, false, nil
		clear(cs.pending)
		cs.pending = cs.pending[:0]
		cs.buf.endBatch()
		cs.removeEmptyHashes()
	}()
	for _, w := range watches {
		// If the space does not exist, id is 0 and the check fails.
		id, _ := cs.spaceOf(w.db)
		b.Do(space.Op{Code: space.OpCheck, Space: id, Key: w.key, Match: w.version})
	}
	for _, c := range commands {
		staged := b.Len()
		if cs.stageQueued(c); b.Len() > staged {
			cs.declined.outage = cmp.Or(cs.declined.outage, cs.checkKnownMode(aTransaction))
		}
	}
	cs.session.Select(db) // writing the replies replays the SELECTs
	switch failed, err := cs.runAtomically(b, len(watches) == 0); {
	case err != nil:
		cs.fail(err)
	case failed < 0:
		cs.beginExecReply(commands)
		cs.writeReplies()
	case failed < len(watches):
		cs.out.NullArray()
	default:
		return false
	}
	return true
}

// runAtomically runs a transaction's batch, as a joint batch if joint is set and the grid's level
// allows it. It returns the index of the operation that aborted the batch, or -1 if the batch took
// effect. An error applies to the whole batch.
func (cs *connState) runAtomically(b *grid.Batch, joint bool) (failed int, err error) {
	g := cs.commands.grid
	level := engine.Router(g).State().Level
	joint = joint && level >= space.LevelAtomic && (level >= space.LevelStrict || !cs.buf.changesBits) // see limitBits
	switch {
	case cs.declined.outage != nil:
		err = cs.declined.outage
	case joint:
		err = engine.RunJoint(cs.ctx, g, b)
	default:
		err = g.Run(cs.ctx, b)
	}
	if err != nil {
		return -1, err
	}
	if failed, err = b.Outcome(); failed < 0 || errors.Is(err, space.ErrLocked) {
		return -1, err
	}
	return failed, nil
}

// declinedOps records why operations of a transaction failed before they were sent.
type declinedOps struct {
	// outage is the first error that the command itself did not cause, such as a failed lookup of
	// the database. It fails the whole transaction.
	outage error
}

// note records why a command of the transaction failed.
func (x *declinedOps) note(err error) {
	if _, refused := errors.AsType[*space.Error](err); !refused && x.outage == nil {
		x.outage = err
	}
}

// stageQueued stages a command that MULTI has queued.
func (cs *connState) stageQueued(c Command) {
	spec, _ := cs.commands.table.Resolve(c)
	cs.beginCommand(spec, c)
	a := cs.commands.actions[spec]
	if cs.counts.queued = a.id; a.stage != nil {
		a.stage(cs, c)
	} else {
		cs.queueLocal(a, c)
	}
	cs.counts.queued = 0
}

// queueLocal defers a local command until its turn to reply. A SELECT also applies immediately, for
// the commands that follow it.
func (cs *connState) queueLocal(a commandAction, c Command) {
	cs.applySelect(c)
	cs.addReply(c, 0, 0, func(cs *connState, p *pendingReply) { a.local(cs, p.c) })
}

// applySelect switches the database if c is a valid SELECT.
func (cs *connState) applySelect(c Command) {
	if isWord(c.Args[0], "SELECT") {
		if db, ok := parseDB(c.Args[1]); ok {
			cs.session.Select(db)
		}
	}
}
