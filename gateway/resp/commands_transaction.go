package resp

import (
	"bytes"
	"cmp"
	"errors"
	"slices"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
)

// MULTI, EXEC, WATCH.
//
// Others see all of a transaction or nothing of it. As in Redis, a command that fails
// within it does not undo the others.
//
// If all keys, and the watched ones, are in one partition, and every command knows
// from its arguments what to do, the transaction is sent as one command of that partition.
// Otherwise one that only reads is a snapshot, and any other is composed as a draft (see there).
//
// Without watched keys that command is a joint batch: its operations may fail one by one, but a
// lock or a size limit aborts all of it. With watched keys, and below space.LevelAtomic, it is an
// atomic batch behind checks of the watched versions, which any failure aborts. If a check fails
// the reply is null. After any other abort nothing has taken effect, and the fallback is a draft.

// watchMost bounds the keys that a session watches.
const watchMost = 1024

func transactionActions() map[string]action {
	return map[string]action{
		"discard": {local: discard, direct: true},
		"exec":    {local: execute, direct: true},
		"multi":   {local: multi, direct: true},
		"unwatch": {local: func(d *dialog, _ Command) { d.watched = nil; d.out.OK() }},
		"watch":   {local: watch, direct: true},
	}
}

// watched is a key and the version it had when it was watched, 0 if absent. It
// owns its bytes.
type watched struct {
	db      int
	key     []byte
	version space.Seq
}

// queue keeps a command until EXEC, unless it is barred from transactions.
func (d *dialog) queue(c Command, spec *Spec, barred bool) {
	switch {
	case barred:
		d.session.Queue.Failed = true
		d.error("ERR '" + spec.Name + "' in this form takes several steps and cannot be part of MULTI")
	case !d.session.Queue.Add(c):
		d.error("ERR the transaction is too large")
	default:
		d.out.Status("QUEUED")
	}
}

func multi(d *dialog, _ Command) {
	if d.session.Queue != nil {
		d.error("ERR MULTI calls can not be nested")
		return
	}
	d.session.Multi()
	d.out.OK()
}

func discard(d *dialog, _ Command) {
	if d.session.Queue == nil {
		d.error("ERR DISCARD without MULTI")
		return
	}
	d.session.Queue, d.watched = nil, nil
	d.out.OK()
}

func watch(d *dialog, c Command) {
	if d.session.Queue != nil {
		d.error("ERR WATCH inside MULTI is not allowed")
		return
	}
	if len(d.watched)+len(c.Args)-1 > watchMost {
		d.error("ERR too many watched keys")
		return
	}
	db := d.session.DB()
	_, err := d.spaceOf(db)
	if errors.Is(err, space.ErrNotFound) {
		_, err = d.createSpace(db)
	}
	if err != nil {
		d.fail(err)
		return
	}
	for _, key := range c.Args[1:] {
		if slices.ContainsFunc(d.watched, func(w watched) bool { return w.db == db && bytes.Equal(w.key, key) }) {
			continue
		}
		e, ok, err := d.lookup(key)
		if err != nil {
			d.fail(err)
			return
		}
		w := watched{db: db, key: slices.Clone(key)}
		if ok {
			w.version = e.Version
		}
		d.watched = append(d.watched, w)
	}
	d.out.OK()
}

func execute(d *dialog, _ Command) {
	queue := d.session.Queue
	if queue == nil {
		d.error("ERR EXEC without MULTI")
		return
	}
	watches := d.watched
	d.session.Queue, d.watched = nil, nil
	if queue.Failed {
		d.error("EXECABORT Transaction discarded because of previous errors.")
		return
	}
	if err := d.stillPermitted(queue.Commands()); err != nil {
		d.fail(err)
		return
	}
	commands := queue.Commands()
	switch {
	case d.isOneCommand(commands, watches) && d.transact(commands, watches):
	case d.onlyReads(commands) && d.takeSnapshot(commands, watches):
	default:
		d.compose(commands, watches)
	}
}

// isOneCommand reports whether one command of one partition can carry a transaction.
func (d *dialog) isOneCommand(commands []Command, watches []watched) bool {
	for _, c := range commands {
		spec, _ := d.commands.table.Resolve(c)
		if a := d.commands.actions[spec]; a.takesSteps(c) {
			return false
		}
	}
	keys := d.keysOf(commands, watches)
	return len(keys) <= space.MaxOps && d.together(keys)
}

// keysOf returns the keys of a transaction, in scratch memory.
func (d *dialog) keysOf(commands []Command, watches []watched) [][]byte {
	d.keys = d.keys[:0]
	for _, c := range commands {
		spec, _ := d.commands.table.Resolve(c)
		d.keys = spec.AppendKeys(d.keys, c)
	}
	for _, w := range watches {
		d.keys = append(d.keys, w.key)
	}
	return d.keys
}

// together reports whether keys are in one partition. Before the grid is formed that is known only of those in one slot.
func (d *dialog) together(keys [][]byte) bool {
	n := cmp.Or(d.commands.grid.Partitions(), space.Slots)
	for _, key := range keys {
		if space.PartitionOf(key, n) != space.PartitionOf(keys[0], n) {
			return false
		}
	}
	return true
}

// transact sends a transaction as one command and replies. It reports false, having neither
// replied nor changed anything, if that command was aborted and a draft has to take its place.
func (d *dialog) transact(commands []Command, watches []watched) bool {
	db := d.session.DB()
	b := d.commands.grid.NewAtomicBatch()
	d.batch, d.held, d.declined = b, true, &declinedOps{}
	defer func() {
		d.batch, d.held, d.declined = nil, false, nil
		clear(d.pending)
		d.pending = d.pending[:0]
		d.desk.endBatch()
		d.tidy()
	}()
	for _, w := range watches {
		// Without the space, which is the number 0, the check fails.
		id, _ := d.spaceOf(w.db)
		b.Do(space.Op{Code: space.OpCheck, Space: id, Key: w.key, Match: w.version})
	}
	for _, c := range commands {
		d.stageQueued(c)
	}
	d.session.Select(db) // the replies go through the SELECTs once more
	switch failed, err := d.runAtomically(b, len(watches) == 0); {
	case err != nil:
		d.fail(err)
	case failed < 0:
		d.out.Array(len(commands))
		d.answer()
	case failed < len(watches):
		d.out.NullArray()
	default:
		return false
	}
	return true
}

// runAtomically runs the batch of a transaction, as a joint one if that is wanted and the grid's
// level allows it. It returns the place of the operation that aborted the batch, or -1 if the
// batch took effect. An error is about the batch as a whole.
func (d *dialog) runAtomically(b *grid.Batch, joint bool) (failed int, err error) {
	g := d.commands.grid
	joint = joint && g.Router().State().Level >= space.LevelAtomic
	switch {
	case d.declined.outage != nil:
		err = d.declined.outage
	case joint:
		err = g.RunJoint(d.ctx, b)
	default:
		err = g.Run(d.ctx, b)
	}
	if err != nil {
		return -1, err
	}
	failed, aborted := -1, !joint
	for at := range b.Len() {
		if d.declined.has(at) {
			continue
		}
		switch r, err := b.Result(at); {
		case err == nil:
		case r.Code == space.CodeAborted:
			aborted = true
		case r.Code == space.OK, r.Code == space.CodeLocked:
			return -1, err
		case failed < 0:
			failed = at
		}
	}
	if !aborted {
		return -1, nil
	}
	return failed, nil
}

// declinedOps records the operations of a transaction that failed before they were sent.
type declinedOps struct {
	places []int // in the batch, ascending
	// outage is the first failure that says nothing about its command, as when no member
	// could name the database. It fails the transaction as a whole.
	outage error
}

// note records why a command of the transaction failed.
func (x *declinedOps) note(err error) {
	if _, refused := errors.AsType[*space.Error](err); !refused && x.outage == nil {
		x.outage = err
	}
}

func (x *declinedOps) has(at int) bool {
	_, found := slices.BinarySearch(x.places, at)
	return found
}

// stageQueued gathers a queued command.
func (d *dialog) stageQueued(c Command) {
	spec, _ := d.commands.table.Resolve(c)
	if a := d.commands.actions[spec]; a.stage != nil {
		a.stage(d, c)
	} else {
		d.queueLocal(a, c)
	}
}

// queueLocal has a local command reply in its place. SELECT takes effect on the
// commands behind it at once.
func (d *dialog) queueLocal(a action, c Command) {
	d.selects(c)
	d.then(c, 0, 0, func(d *dialog, p *pending) { a.local(d, p.c) })
}

// selects chooses the database for the commands behind a SELECT.
func (d *dialog) selects(c Command) {
	if isWord(c.Args[0], "SELECT") {
		if db, ok := parseDB(c.Args[1]); ok {
			d.session.Select(db)
		}
	}
}
