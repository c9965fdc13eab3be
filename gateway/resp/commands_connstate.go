package resp

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"strconv"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
	"github.com/spacegrid/spacegrid/internal/entry/redisdata"
	"github.com/spacegrid/spacegrid/internal/network/access"
)

const (
	// pipelineMaxOps is the number of operations at which a pipeline's batch is flushed. It is
	// large enough to amortize the cost of a batch and small enough to bound the buffered replies.
	pipelineMaxOps = 1024
	// pipelineMaxReturning limits the changes in a batch that return a whole value (up to 1 MiB)
	// although the reply needs only a length or one field.
	pipelineMaxReturning = 256
	// pipelineKeepReplies is the largest capacity of the pending-reply slice that is kept for
	// reuse.
	pipelineKeepReplies = 4096
)

// connState is the per-connection state of [Commands]. It batches a pipeline: each staged command
// adds its operations to batch and a callback to pending, and flush runs the batch and then calls
// the callbacks in order to write the replies.
//
// Command arguments alias the connection's read buffer, so no reference to them may outlive a Serve
// call. Watched keys do outlive it and are therefore copied.
type connState struct {
	commands *Commands
	session  *Session
	out      *Writer
	ctx      context.Context

	buf *pipelineBuffer // during Serve
	// batch collects the operations of staged commands. While a transaction runs on an overlay, it
	// is that overlay.
	batch   opBatch
	overlay *txnOverlay
	// forwarded is the script that this connState runs for another port, as the leader of its keys.
	forwarded *script
	functions functionView
	// followsUncommitted says that the running transaction shares its commit with earlier ones of the pipeline.
	followsUncommitted bool
	pending            []pendingReply
	// emptied lists hashes that lost their last field and must be removed.
	emptied []emptiedHash
	// spaces caches the space ID and mode of each database, for one version of the cluster state.
	spaces struct {
		version uint64
		ids     [Databases]space.ID
		modes   [Databases]space.Distribution
		// hashLimits has the Limit of a change of a hash. It is 0 where there can be no structures.
		hashLimits [Databases]uint16
	}
	// namedSpace is the space of the SPACE command that is running.
	namedSpace space.ID
	// metMap says that a read of a hash has found a map: see readOfSmallHash.
	metMap bool
	// popBacklog says that the last pop over several keys has left elements in the first one.
	popBacklog bool
	// readOnly is set by READONLY: reads by key from a replicated space may be stale.
	readOnly bool
	// noTouch is set by CLIENT NO-TOUCH, and inRead says that the running command is read-only.
	noTouch, inRead bool
	watched         []watchedKey
	// declined is non-nil while a transaction is being staged or is running on an overlay.
	declined *declinedOps
	// holdReplies defers every reply, including errors.
	holdReplies bool
	// standalone is the name of the standalone command that is running, if any.
	standalone string
	keys       [][]byte // scratch

	counts    pipelineCounts
	login     loginState
	admission admissionState
	barrier   waiterBarrier
	// timedFrom is the port's uptime at the start of the timed batch, and blockedFor how long that has been blocked.
	timedFrom, blockedFor time.Duration
	// lastSpec is the latest command, or nil if it was unknown.
	lastSpec *Spec

	subscriptions *connSubscriptions // nil without any
	tracking      *trackingClient    // nil unless tracking is on
	monitor       *monitorClient     // nil without MONITOR
	labels        writeLabels
	lookups       lookupCounter
	replies       replyMode
}

// pipelineBuffer is the scratch memory for batching one pipeline. A connState takes one from a pool
// for each Serve call, so the few buffers in use stay in the CPU cache and an idle connection holds
// none.
type pipelineBuffer struct {
	batch   *grid.Batch // empty between pipelines
	pending []pendingReply
	// reads holds the slots of the keys that the batch looks up separately from its partition
	// commands, and of hashes that it may leave empty. A later command that writes to one of these
	// slots must flush the batch first.
	reads slotSet
	// returning counts towards pipelineMaxReturning.
	returning int
	// changesBits says that the batch has a change of bits.
	changesBits bool
	last        resolvedCommand
	elements    elementScratch
	timed       timedBatch
}

// endBatch resets the bookkeeping for the current batch.
func (buf *pipelineBuffer) endBatch() {
	buf.reads.clear()
	buf.returning, buf.changesBits = 0, false
}

// resolvedCommand caches the table lookup for a command name and argument count. Consecutive
// commands usually have the same ones.
type resolvedCommand struct {
	name   []byte
	args   int // 0 if nothing is cached
	spec   *Spec
	action commandAction
	known  bool // the command has an action
}

// resolve looks up the spec and action of c. The result is valid until the next call. If c is
// rejected, resolve returns nil and the error reply.
func (cs *connState) resolve(c Command) (r *resolvedCommand, refusal string) {
	r = &cs.buf.last
	if r.args == len(c.Args) && bytes.Equal(r.name, c.Name()) {
		return r, ""
	}
	r.args = 0
	if r.spec, refusal = cs.commands.table.Resolve(c); r.spec == nil {
		return nil, refusal
	}
	r.action, r.known = cs.commands.actions[r.spec]
	if len(r.spec.Name) == len(c.Name()) { // subcommands are not cached
		r.name, r.args = append(r.name[:0], c.Name()...), len(c.Args)
	}
	return r, ""
}

// opBatch collects operations and returns their results. Its methods are those of [grid.Batch].
// txnOverlay and readSnapshot also implement it.
type opBatch interface {
	Do(op space.Op) int
	Get(id space.ID, key []byte) int
	Refuse(err error) int
	Result(at int) (space.Result, error)
	Entry(at int) (space.Entry, error)
	Len() int
	Reset()
}

// pendingReply is the deferred reply of a command whose operations are in the batch.
type pendingReply struct {
	reply func(cs *connState, p *pendingReply)
	at    int // index of its first operation
	n     int // number of its operations
	c     Command
	text  string
	ref   commandRef
	reads bool // its operations count as lookups
}

// emptiedHash identifies a hash that a command left without fields. It owns its key.
type emptiedHash struct {
	space space.ID
	key   []byte
}

func newConnState(h *Commands, s *Session) *connState {
	return &connState{commands: h, session: s, out: s.Out}
}

// acquireBuffer takes a pipelineBuffer from the pool at the start of a pipeline.
func (cs *connState) acquireBuffer() {
	buf, ok := cs.commands.buffers.Get().(*pipelineBuffer)
	if !ok {
		buf = &pipelineBuffer{}
	}
	cs.buf, cs.pending = buf, buf.pending
}

// releaseBuffer returns the pipelineBuffer to the pool after the pipeline has been answered.
func (cs *connState) releaseBuffer() {
	buf := cs.buf
	if buf.batch != nil && buf.batch.Len() > 0 {
		buf.batch.Reset()
	}
	if buf.pending = cs.pending; buf.elements.args.cs != nil {
		buf.elements = elementScratch{} // it refers to the connection
	}
	buf.endBatch()
	if cap(cs.keys) > pipelineKeepReplies {
		cs.keys = nil
	}
	cs.buf, cs.batch, cs.pending, cs.labels = nil, nil, nil, writeLabels{}
	cs.commands.buffers.Put(buf)
}

// dispatch validates and authorizes a command, and then queues it in MULTI, runs it, or stages it
// in the batch.
func (cs *connState) dispatch(c Command) {
	r, refusal := cs.resolve(c)
	if r == nil {
		if cs.session.Queue != nil {
			cs.session.Queue.Failed = true
		}
		_, cs.lastSpec = cs.commands.table.lookup(c)
		cs.counts.current.id = cs.commands.statsIDs[cs.lastSpec]
		cs.refuse(refusal)
		return
	}
	spec, a := r.spec, &r.action
	cs.lastSpec, cs.counts.current.id = spec, a.id
	if !cs.session.Authenticated() && spec.Flags&NoAuth == 0 {
		cs.refuse("NOAUTH Authentication required.")
		return
	}
	if !r.known {
		cs.refuse("ERR '" + spec.Name + "' is not supported")
		return
	}
	cs.counts.current.op = a.op
	if cs.login.who != nil && !cs.permits(spec, a, c) {
		return
	}
	if cs.inSubscriberMode() && cs.refusedInSubscriberMode(spec) {
		return
	}
	if cs.admission.refusal != "" && cs.shed(spec) {
		return
	}
	if cs.mayMeetWaiters() {
		cs.passBarrier(spec, c)
	}
	if cs.tracking != nil {
		cs.trackCommand(spec, c)
	}
	cs.beginCommand(spec, c)
	stepwise := a.takesSteps(c)
	cs.counts.current.ran = cs.session.Queue == nil || a.immediate
	if cs.commands.monitored() && cs.counts.current.ran {
		cs.showDispatched(spec, c)
	}
	switch {
	case !cs.counts.current.ran:
		cs.queue(c, spec, stepwise && a.onOverlay == nil)
	case stepwise:
		cs.beginAlone(spec, a.id, c)
		cs.runStandalone(spec, a, c)
		cs.recordTimed()
	case a.unbatched != nil && a.unbatched(cs, c):
		cs.addTimed(a.id, c)
	case a.local != nil:
		cs.beginAlone(spec, a.id, c)
		a.local(cs, c)
		cs.recordTimed()
	default:
		if spec.Flags&Write != 0 && cs.buf.reads.any() && cs.readsOneOf(spec, c) || cs.batchFull() {
			cs.flush()
		}
		a.stage(cs, c)
		cs.addTimed(a.id, c)
	}
}

func (cs *connState) runStandalone(spec *Spec, a *commandAction, c Command) {
	if a.checkMode != nil {
		if err := a.checkMode(cs); err != nil {
			cs.fail(err)
			return
		}
	}
	cs.standalone = spec.Name
	a.standalone(cs, c)
	cs.standalone = ""
}

func (cs *connState) batchFull() bool {
	return cs.batch != nil && cs.batch.Len() >= pipelineMaxOps || cs.buf.returning >= pipelineMaxReturning
}

// readsOneOf reports whether the batch reads from the slot of any key of c.
func (cs *connState) readsOneOf(spec *Spec, c Command) bool {
	cs.keys = spec.AppendKeys(cs.keys[:0], c)
	for _, key := range cs.keys {
		if cs.buf.reads.has(space.Slot(key)) {
			return true
		}
	}
	return false
}

// flush runs the batch and writes the pending replies.
func (cs *connState) flush() {
	if len(cs.pending) == 0 {
		return
	}
	ctx := cs.setContext(cs.databaseContext()) // SELECT flushes, so a batch has one database
	if cs.batch != nil {
		cs.run(cs.batch)
	}
	if cs.barrier.written != nil && cs.overlay == nil {
		cs.announceWrites()
	}
	cs.writeReplies()
	cs.setContext(ctx)
	cs.removeEmptyHashes()
}

// writeReplies writes the pending replies and resets the batch.
func (cs *connState) writeReplies() {
	current := cs.counts.current
	for i := range cs.pending {
		p := &cs.pending[i]
		if cs.counts.current, cs.lookups.end = p.ref, 0; p.reads {
			cs.lookups.next, cs.lookups.end = p.at, p.at+p.n
		}
		p.reply(cs, p)
	}
	cs.counts.current, cs.lookups.end = current, 0
	clear(cs.pending)
	cs.pending = cs.pending[:0]
	if cap(cs.pending) > pipelineKeepReplies {
		cs.pending = nil
	}
	if cs.batch != nil {
		cs.batch.Reset()
	}
	cs.buf.endBatch()
}

// removeEmptyHashes deletes hashes that lost their last field, unless another client has set a
// field since. Reads treat an empty hash as absent, so it stays invisible until then, or if the
// deletion fails.
func (cs *connState) removeEmptyHashes() {
	if len(cs.emptied) == 0 {
		return
	}
	found, take := cs.auxBatch(), cs.auxBatch()
	for _, e := range cs.emptied {
		found.Get(e.space, e.key)
	}
	cs.run(found)
	for at, e := range cs.emptied {
		if buf, err := found.Entry(at); err == nil && isEmptyHash(&buf) {
			take.Do(space.Op{Code: space.OpTake, Space: e.space, Key: e.key, Match: buf.Version})
		}
	}
	cs.emptied = cs.emptied[:0]
	cs.run(take)
}

// run executes a non-atomic grid batch. It does nothing for an overlay, which has already applied
// its operations.
func (cs *connState) run(o opBatch) {
	b, ok := o.(*grid.Batch)
	if !ok || b.Len() == 0 {
		return
	}
	if err := cs.commands.grid.Run(cs.ctx, b); err != nil {
		panic("resp: a batch that is not atomic is refused: " + err.Error())
	}
}

// addReply registers the reply callback of a command whose n operations start at index at.
func (cs *connState) addReply(c Command, at, n int, reply func(*connState, *pendingReply)) {
	cs.pending = append(cs.pending, pendingReply{})
	p := &cs.pending[len(cs.pending)-1]
	p.reply, p.at, p.n, p.c, p.ref, p.reads = reply, at, n, c, cs.counts.deferred(), cs.inRead
}

// refuse writes an error reply, or queues it after the pending replies to keep the order.
func (cs *connState) refuse(text string) {
	if len(cs.pending) == 0 && !cs.holdReplies {
		cs.error(text)
		return
	}
	cs.pending = append(cs.pending, pendingReply{text: text, ref: cs.counts.deferred(), reply: func(cs *connState, p *pendingReply) { cs.error(p.text) }})
}

// tally returns how many of a command's operations succeeded, and the command's error if any of
// them failed. A missing entry is not an error.
func (cs *connState) tally(p *pendingReply) (done int64, err error) {
	for i := range p.n {
		switch _, failed := cs.result(p.at + i); {
		case failed == nil:
			done++
		case !errors.Is(failed, space.ErrNotFound):
			err = worseError(err, failed)
		}
	}
	return done, partialError(done > 0, err)
}

// worseError chooses which of two errors to report. An unknown outcome takes priority. err may be
// nil.
func worseError(err, other error) error {
	if err == nil || errors.Is(other, grid.ErrIndeterminate) {
		return other
	}
	return err
}

// partialError turns err into ErrIndeterminate if part of the command succeeded, because any other
// error would promise that the command had no effect.
func partialError(done bool, err error) error {
	if done && err != nil {
		return grid.ErrIndeterminate
	}
	return err
}

// answerOK replies OK if all operations of the command succeeded.
func (cs *connState) answerOK(p *pendingReply) {
	done, err := cs.tally(p)
	if err == nil && done < int64(p.n) {
		err = space.ErrNotFound
	}
	if err != nil {
		cs.fail(err)
		return
	}
	cs.out.OK()
}

// replyBool replies with err if it is not nil, and otherwise with 1 or 0.
func (cs *connState) replyBool(done bool, err error) {
	switch {
	case err != nil:
		cs.fail(err)
	case done:
		cs.out.Int(1)
	default:
		cs.out.Int(0)
	}
}

// get stages a read of a key in the selected database and returns its index in the batch.
func (cs *connState) get(key []byte) int {
	if err := cs.checkKeyOf(key); err != nil {
		return cs.decline(err)
	}
	id, err := cs.spaceOf(cs.session.DB())
	if err != nil {
		return cs.decline(err)
	}
	cs.buf.reads.add(key)
	return cs.current().Get(id, key)
}

// do stages an operation on a key in the selected database and returns its index in the batch. It
// creates the database if the operation needs it.
func (cs *connState) do(op space.Op) int {
	if err := cs.checkKeyOf(op.Key); err != nil {
		return cs.decline(err)
	}
	id, err := cs.makeSpace(op)
	if err != nil {
		return cs.decline(err)
	}
	if op.Space = id; op.Code == space.OpChange && op.Kind == space.KindFields {
		op.Limit = cmp.Or(int(cs.spaces.hashLimits[cs.session.DB()]), op.Limit)
	}
	if op.Code == space.OpTake { // the consumers of a stream's groups must learn that it is gone
		cs.noteWrite(op.Key)
	}
	if cs.labels.name != "" {
		return cs.doLabelled(op)
	}
	return cs.current().Do(op)
}

// set is a faster form of do for writing a string without options.
func (cs *connState) set(key, value []byte) int {
	if b, ok := cs.current().(*grid.Batch); ok && checkKey(key) == nil && cs.labels.name == "" {
		switch id, err := cs.spaceOf(cs.session.DB()); {
		case err == nil:
			return b.Set(id, key, value)
		case !errors.Is(err, space.ErrNotFound): // do would repeat the lookup and wait again
			return cs.decline(err)
		}
	}
	return cs.do(setOp(key, value))
}

// decline stages an operation that is already known to fail with err, and returns its index.
func (cs *connState) decline(err error) int {
	at := cs.current().Refuse(err)
	if buf := cs.declined; buf != nil {
		buf.note(err)
	}
	return at
}

func (cs *connState) current() opBatch {
	if cs.batch == nil {
		if cs.buf.batch == nil {
			cs.buf.batch = cs.commands.grid.NewBatch()
		}
		cs.batch = cs.buf.batch
	}
	return cs.batch
}

// auxBatch returns a new batch for auxiliary operations that must stay out of the pipeline's batch.
// During an overlay transaction it returns the overlay, which may already hold results.
func (cs *connState) auxBatch() opBatch {
	if cs.overlay != nil {
		return cs.overlay
	}
	return cs.commands.grid.NewBatch()
}

// checkKey returns an error if key is empty or too long.
func checkKey(key []byte) error {
	switch {
	case len(key) == 0:
		return &space.Error{Code: space.CodeInvalid, Detail: "a key cannot be empty"}
	case len(key) > space.MaxKeyBytes:
		return &space.Error{Code: space.CodeTooLarge, Detail: "a key has at most " + strconv.Itoa(space.MaxKeyBytes) + " bytes"}
	}
	return nil
}

// databaseName returns the name of the space that backs a database.
func databaseName(db int) string {
	if db == 0 {
		return grid.DefaultSpace
	}
	return "db" + strconv.Itoa(db)
}

// spaceOf returns the space of a database, or ErrNotFound if the database has never been written
// to. This member may not know of a new space yet, so absence is confirmed with the cluster. That
// fails with ErrUnavailable if the cluster does not respond.
func (cs *connState) spaceOf(db int) (space.ID, error) {
	state := engine.Router(cs.commands.grid).State()
	if cs.spaces.version != state.Version {
		cs.spaces.version, cs.spaces.ids = state.Version, [Databases]space.ID{}
		clear(cs.spaces.modes[:])
	}
	if id := cs.spaces.ids[db]; id != 0 {
		return id, nil
	}
	def, err := cs.commands.grid.Describe(cs.ctx, databaseName(db))
	switch {
	case errors.Is(err, grid.ErrNoSpace):
		return 0, space.ErrNotFound
	case err != nil:
		return 0, err
	}
	cs.spaces.ids[db], cs.spaces.modes[db] = def.ID, def.Mode
	cs.spaces.hashLimits[db] = redisdata.HashLimit(&def, state.Level)
	return def.ID, nil
}

// makeSpace returns the space of the selected database. It creates the space if op can create an
// entry.
func (cs *connState) makeSpace(op space.Op) (space.ID, error) {
	id, err := cs.spaceOf(cs.session.DB())
	if !errors.Is(err, space.ErrNotFound) {
		return id, err
	}
	if op.Code != space.OpWrite && (op.Code != space.OpStructure || structure.IsRead(op.Value)) && (op.Code != space.OpChange || op.Flags&space.FlagCreate == 0) {
		return 0, space.ErrNotFound
	}
	return cs.createSpace(cs.session.DB())
}

// replyNoSpace replies after spaceOf has failed. It calls empty if the database does not exist, and
// replies with err if the lookup itself failed.
func (cs *connState) replyNoSpace(err error, empty func()) {
	if errors.Is(err, space.ErrNotFound) {
		empty()
		return
	}
	cs.fail(err)
}

func (cs *connState) createSpace(db int) (space.ID, error) {
	if cs.login.who.May(access.Need{Right: access.Read, Name: databaseName(db), Some: true}) == nil {
		defer cs.asMember()() // users expect every database to exist
	}
	level := engine.Router(cs.commands.grid).State().Level
	def, err := cs.commands.grid.CreateSpace(cs.ctx, space.Definition{Name: databaseName(db), Shape: space.ShapeAny, LargeHashes: level >= space.LevelStructures})
	if err == nil {
		cs.spaces.ids[db], cs.spaces.hashLimits[db] = def.ID, redisdata.HashLimit(&def, level)
	}
	return def.ID, err
}

// result returns the result of the operation at an index of the batch.
func (cs *connState) result(at int) (space.Result, error) { return cs.batch.Result(at) }

// entry returns the entry that a read found. ok is false if the key is absent or holds an empty
// hash.
func (cs *connState) entry(at int) (e space.Entry, ok bool, err error) {
	e, err = cs.batch.Entry(at)
	switch {
	case err == nil:
		ok = !isEmptyHash(&e)
		cs.lookups.note(at, ok)
		return e, ok, nil
	case isNotFound(err):
		cs.lookups.note(at, false)
		return space.Entry{}, false, nil
	}
	return space.Entry{}, false, err
}

func isNotFound(err error) bool { return errors.Is(err, space.ErrNotFound) }

// isEmptyHash reports whether an entry is a hash that lost its last field and is
// about to be removed.
func isEmptyHash(e *space.Entry) bool {
	const emptyMap = 0x80
	return e.Kind == space.KindFields && len(e.Value) == 1 && e.Value[0] == emptyMap
}

// lookup reads one key immediately, in a batch of its own.
func (cs *connState) lookup(key []byte) (e space.Entry, ok bool, err error) {
	b := cs.current()
	at := cs.get(key)
	cs.run(b)
	e, ok, err = cs.entry(at)
	b.Reset()
	cs.buf.reads.clear()
	return e, ok, err
}

// runOne runs one operation immediately, in a batch of its own.
func (cs *connState) runOne(op space.Op) (space.Result, error) {
	b := cs.current()
	at := cs.do(op)
	cs.run(b)
	r, err := b.Result(at)
	b.Reset()
	return r, err
}
