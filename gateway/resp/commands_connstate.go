package resp

import (
	"bytes"
	"context"
	"errors"
	"strconv"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/access"
)

const (
	// pipelineMaxOps is the most operations that a pipeline gathers before they are
	// sent: enough to share their cost, few enough to bound the replies held.
	pipelineMaxOps = 1024
	// pipelineMaxReturning is the most changes in a batch that return a whole value, of up to
	// 1 MiB, of which the reply needs only a length or a field.
	pipelineMaxReturning = 256
	// pipelineKeepReplies is the most pending replies whose memory is kept between pipelines.
	pipelineKeepReplies = 4096
)

// connState is a session with what its commands gather: a batch of operations and,
// for each command, how to reply once the batch has run.
//
// Arguments of commands alias the connection's buffer, so nothing of a dialog
// but watches, which are copied, outlives one Serve.
type connState struct {
	commands *Commands
	session  *Session
	out      *Writer
	ctx      context.Context

	buf *pipelineBuffer // during Serve
	// batch takes the operations of commands. Within a draft it is the draft.
	batch   opBatch
	overlay *txnOverlay
	pending []pendingReply
	// emptied are hashes that lost their last field, to be removed.
	emptied []emptiedHash
	// spaces caches the space of each database, as of a version of the cluster.
	spaces struct {
		version uint64
		ids     [Databases]space.ID
	}
	watched []watchedKey
	// declined is set while a transaction is staged or drafted.
	declined *declinedOps
	// holdReplies says that no reply may be written yet, not even an error's.
	holdReplies bool
	// standalone is the name of the command that runs by itself, if one does.
	standalone string
	keys       [][]byte // scratch

	counts pipelineCounts
	login  loginState
}

// pipelineBuffer is the memory in which a pipeline is gathered. A dialog borrows one for each: the few that
// are in use stay in the processor's cache, and an idle connection has none.
type pipelineBuffer struct {
	batch   *grid.Batch // empty between pipelines
	pending []pendingReply
	// reads holds the slots of keys that the batch looks up beside its commands,
	// and of hashes that it may leave empty: a later command that writes one of
	// them has to wait for the batch.
	reads slotSet
	// returning counts towards pipelineMaxReturning.
	returning int
	last      resolvedCommand
}

// endBatch forgets what was noted about the operations of a batch.
func (buf *pipelineBuffer) endBatch() {
	buf.reads.clear()
	buf.returning = 0
}

// resolvedCommand is what a name and a number of arguments stand for. The next command mostly has the same.
type resolvedCommand struct {
	name   []byte
	args   int // 0: it stands for nothing
	spec   *Spec
	action commandAction
	known  bool // there is an action
}

// resolve returns what a command stands for, until the next call; or nil and the refusal.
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
	if len(r.spec.Name) == len(c.Name()) { // it is no subcommand
		r.name, r.args = append(r.name[:0], c.Name()...), len(c.Args)
	}
	return r, ""
}

// opBatch is what operations are gathered in: a [grid.Batch], whose methods these
// are, or a draft.
type opBatch interface {
	Do(op space.Op) int
	Get(id space.ID, key []byte) int
	Refuse(err error) int
	Result(at int) (space.Result, error)
	Entry(at int) (space.Entry, error)
	Len() int
	Reset()
}

// pendingReply is a command whose operations are in the batch.
type pendingReply struct {
	reply func(cs *connState, p *pendingReply)
	at    int // place of its first operation
	n     int // number of its operations
	c     Command
	text  string
	ref   commandRef
}

// emptiedHash is a hash that a command left without fields. It owns its key.
type emptiedHash struct {
	space space.ID
	key   []byte
}

func newConnState(h *Commands, s *Session) *connState {
	return &connState{commands: h, session: s, out: s.Out}
}

// acquireBuffer begins a pipeline.
func (cs *connState) acquireBuffer() {
	buf, ok := cs.commands.buffers.Get().(*pipelineBuffer)
	if !ok {
		buf = &pipelineBuffer{}
	}
	cs.buf, cs.pending = buf, buf.pending
}

// releaseBuffer ends a pipeline that has been answered.
func (cs *connState) releaseBuffer() {
	buf := cs.buf
	if buf.batch != nil && buf.batch.Len() > 0 {
		buf.batch.Reset()
	}
	buf.pending = cs.pending
	buf.endBatch()
	if cap(cs.keys) > pipelineKeepReplies {
		cs.keys = nil
	}
	cs.buf, cs.batch, cs.pending = nil, nil, nil
	cs.commands.buffers.Put(buf)
}

// dispatch carries one command out, or gathers it.
func (cs *connState) dispatch(c Command) {
	r, refusal := cs.resolve(c)
	if r == nil {
		if cs.session.Queue != nil {
			cs.session.Queue.Failed = true
		}
		cs.refuse(refusal)
		return
	}
	spec, a := r.spec, &r.action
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
	stepwise := a.takesSteps(c)
	switch {
	case cs.session.Queue != nil && !a.immediate:
		cs.queue(c, spec, stepwise && a.onOverlay == nil)
	case stepwise:
		cs.flush()
		cs.standalone = spec.Name
		a.standalone(cs, c)
		cs.standalone = ""
	case a.local != nil:
		cs.flush()
		a.local(cs, c)
	case a.unbatched != nil && a.unbatched(cs, c):
	default:
		if spec.Flags&Write != 0 && cs.buf.reads.any() && cs.readsOneOf(spec, c) || cs.batchFull() {
			cs.flush()
		}
		a.stage(cs, c)
	}
}

func (cs *connState) batchFull() bool {
	return cs.batch != nil && cs.batch.Len() >= pipelineMaxOps || cs.buf.returning >= pipelineMaxReturning
}

// readsOneOf reports whether the batch looks up one of the keys of a command.
func (cs *connState) readsOneOf(spec *Spec, c Command) bool {
	cs.keys = spec.AppendKeys(cs.keys[:0], c)
	for _, key := range cs.keys {
		if cs.buf.reads.has(space.Slot(key)) {
			return true
		}
	}
	return false
}

// flush runs the batch and writes the replies that are pending.
func (cs *connState) flush() {
	if len(cs.pending) == 0 {
		return
	}
	if cs.batch != nil {
		cs.run(cs.batch)
	}
	cs.writeReplies()
	cs.removeEmptyHashes()
}

// writeReplies writes the pending replies and empties the batch.
func (cs *connState) writeReplies() {
	current := cs.counts.current
	for i := range cs.pending {
		cs.counts.current = cs.pending[i].ref
		cs.pending[i].reply(cs, &cs.pending[i])
	}
	cs.counts.current = current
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

// removeEmptyHashes removes hashes that have lost their last field, unless somebody has set
// one since. Until then, and if that fails, they are invisible to every command
// that reads.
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

// run carries out a batch that is not atomic. In a draft that is done already.
func (cs *connState) run(o opBatch) {
	b, ok := o.(*grid.Batch)
	if !ok || b.Len() == 0 {
		return
	}
	if err := cs.commands.grid.Run(cs.ctx, b); err != nil {
		panic("resp: a batch that is not atomic is refused: " + err.Error())
	}
}

// addReply adds a reply for the command whose operations begin at a place.
func (cs *connState) addReply(c Command, at, n int, reply func(*connState, *pendingReply)) *pendingReply {
	cs.pending = append(cs.pending, pendingReply{})
	p := &cs.pending[len(cs.pending)-1]
	p.reply, p.at, p.n, p.c, p.ref = reply, at, n, c, cs.counts.deferred()
	return p
}

// refuse adds an error reply, in its place among the pending ones.
func (cs *connState) refuse(text string) {
	if len(cs.pending) == 0 && !cs.holdReplies {
		cs.error(text)
		return
	}
	cs.pending = append(cs.pending, pendingReply{text: text, ref: cs.counts.deferred(), reply: func(cs *connState, p *pendingReply) { cs.error(p.text) }})
}

// tally returns how many operations of a command were done, and why the command failed if
// one was not, other than for a missing entry.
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

// worseError returns that of two failures which is to be told: an unknown outcome, if there is
// one. The first may be nil.
func worseError(err, other error) error {
	if err == nil || errors.Is(other, grid.ErrIndeterminate) {
		return other
	}
	return err
}

// partialError returns what a failure means to a command of which a part may have been done: a
// refusal promises that there was no effect.
func partialError(done bool, err error) error {
	if done && err != nil {
		return grid.ErrIndeterminate
	}
	return err
}

// answerOK is the reply of commands that say no more than that all was done.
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

// replyBool replies 1 or 0, or with the error if there is one.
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

// get adds a read of a key of the selected database and returns its place.
func (cs *connState) get(key []byte) int {
	if err := checkKey(key); err != nil {
		return cs.decline(err)
	}
	id, err := cs.spaceOf(cs.session.DB())
	if err != nil {
		return cs.decline(err)
	}
	cs.buf.reads.add(key)
	return cs.current().Get(id, key)
}

// do adds an operation on a key of the selected database, which is made if it
// does not exist, and returns its place.
func (cs *connState) do(op space.Op) int {
	if err := checkKey(op.Key); err != nil {
		return cs.decline(err)
	}
	id, err := cs.makeSpace(op)
	if err != nil {
		return cs.decline(err)
	}
	op.Space = id
	return cs.current().Do(op)
}

// set is do for a write of a string without options.
func (cs *connState) set(key, value []byte) int {
	if b, ok := cs.current().(*grid.Batch); ok && checkKey(key) == nil {
		switch id, err := cs.spaceOf(cs.session.DB()); {
		case err == nil:
			return b.Set(id, key, value)
		case !errors.Is(err, space.ErrNotFound): // do would wait for the same again
			return cs.decline(err)
		}
	}
	return cs.do(setOp(key, value))
}

// decline adds an operation that is known to fail, and returns its place.
func (cs *connState) decline(err error) int {
	at := cs.current().Refuse(err)
	if buf := cs.declined; buf != nil {
		buf.places = append(buf.places, at)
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

// auxBatch returns an empty batch for operations beside those of the commands, or the
// draft if there is one, behind what is in it.
func (cs *connState) auxBatch() opBatch {
	if cs.overlay != nil {
		return cs.overlay
	}
	return cs.commands.grid.NewBatch()
}

// checkKey reports keys that the grid does not have.
func checkKey(key []byte) error {
	switch {
	case len(key) == 0:
		return &space.Error{Code: space.CodeInvalid, Detail: "a key cannot be empty"}
	case len(key) > space.MaxKeyBytes:
		return &space.Error{Code: space.CodeTooLarge, Detail: "a key has at most " + strconv.Itoa(space.MaxKeyBytes) + " bytes"}
	}
	return nil
}

// databaseName returns the name of the space that a database is.
func databaseName(db int) string {
	if db == 0 {
		return grid.DefaultSpace
	}
	return "db" + strconv.Itoa(db)
}

// spaceOf returns the space of a database, or ErrNotFound if nothing was ever written
// to it; that is asked of the whole cluster, because this member may not have heard of
// it yet, and fails with ErrUnavailable if nobody answers.
func (cs *connState) spaceOf(db int) (space.ID, error) {
	state := cs.commands.grid.Router().State()
	if cs.spaces.version != state.Version {
		cs.spaces.version, cs.spaces.ids = state.Version, [Databases]space.ID{}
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
	cs.spaces.ids[db] = def.ID
	return def.ID, nil
}

// makeSpace returns the space of the selected database for an operation that may
// need it to exist.
func (cs *connState) makeSpace(op space.Op) (space.ID, error) {
	id, err := cs.spaceOf(cs.session.DB())
	if !errors.Is(err, space.ErrNotFound) {
		return id, err
	}
	if op.Code != space.OpWrite && (op.Code != space.OpChange || op.Flags&space.FlagCreate == 0) {
		return 0, space.ErrNotFound
	}
	return cs.createSpace(cs.session.DB())
}

// replyNoSpace answers for a database that spaceOf has no space of: as for an empty one if
// that is so, and with the error if nobody knows.
func (cs *connState) replyNoSpace(err error, empty func()) {
	if errors.Is(err, space.ErrNotFound) {
		empty()
		return
	}
	cs.fail(err)
}

func (cs *connState) createSpace(db int) (space.ID, error) {
	if cs.login.who.May(access.Need{Right: access.Read, Name: databaseName(db), Some: true}) == nil {
		defer cs.asMember()() // to its users a database is always there
	}
	def, err := cs.commands.grid.CreateSpace(cs.ctx, space.Definition{Name: databaseName(db), Shape: space.ShapeAny})
	if err == nil {
		cs.spaces.ids[db] = def.ID
	}
	return def.ID, err
}

// result returns what became of an operation of the batch.
func (cs *connState) result(at int) (space.Result, error) { return cs.batch.Result(at) }

// entry returns what a read found; ok is false if there is nothing. A hash
// without fields is nothing.
func (cs *connState) entry(at int) (e space.Entry, ok bool, err error) {
	e, err = cs.batch.Entry(at)
	switch {
	case err == nil:
		return e, !isEmptyHash(&e), nil
	case isNotFound(err):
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

// lookup reads one key by itself.
func (cs *connState) lookup(key []byte) (e space.Entry, ok bool, err error) {
	b := cs.current()
	at := cs.get(key)
	cs.run(b)
	e, ok, err = cs.entry(at)
	b.Reset()
	cs.buf.reads.clear()
	return e, ok, err
}

// runOne carries out one operation on a key by itself.
func (cs *connState) runOne(op space.Op) (space.Result, error) {
	b := cs.current()
	at := cs.do(op)
	cs.run(b)
	r, err := b.Result(at)
	b.Reset()
	return r, err
}
