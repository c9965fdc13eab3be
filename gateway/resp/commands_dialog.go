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
	// dialogBatch is the most operations that a pipeline gathers before they are
	// sent: enough to share their cost, few enough to bound the replies held.
	dialogBatch = 1024
	// dialogReturning is the most changes in a batch that return a whole value, of up to
	// 1 MiB, of which the reply needs only a length or a field.
	dialogReturning = 256
	// dialogKeep is the most pending replies whose memory is kept between pipelines.
	dialogKeep = 4096
)

// dialog is a session with what its commands gather: a batch of operations and,
// for each command, how to reply once the batch has run.
//
// Arguments of commands alias the connection's buffer, so nothing of a dialog
// but watches, which are copied, outlives one Serve.
type dialog struct {
	commands *Commands
	session  *Session
	out      *Writer
	ctx      context.Context

	desk *desk // during Serve
	// batch takes the operations of commands. Within a draft it is the draft.
	batch   operations
	draft   *draft
	pending []pending
	// emptied are hashes that lost their last field, to be removed.
	emptied []emptied
	// spaces caches the space of each database, as of a version of the cluster.
	spaces struct {
		version uint64
		ids     [Databases]space.ID
	}
	watched []watched
	// declined is set while a transaction is staged or drafted.
	declined *declinedOps
	// held says that no reply may be written yet, not even an error's.
	held bool
	// alone is the name of the command that runs by itself, if one does.
	alone string
	keys  [][]byte // scratch

	counts counts
	login  login
}

// desk is the memory in which a pipeline is gathered. A dialog borrows one for each: the few that
// are in use stay in the processor's cache, and an idle connection has none.
type desk struct {
	batch   *grid.Batch // empty between pipelines
	pending []pending
	// reads holds the slots of keys that the batch looks up beside its commands,
	// and of hashes that it may leave empty: a later command that writes one of
	// them has to wait for the batch.
	reads slotSet
	// returning counts towards dialogReturning.
	returning int
	last      resolved
}

// endBatch forgets what was noted about the operations of a batch.
func (x *desk) endBatch() {
	x.reads.clear()
	x.returning = 0
}

// resolved is what a name and a number of arguments stand for. The next command mostly has the same.
type resolved struct {
	name   []byte
	args   int // 0: it stands for nothing
	spec   *Spec
	action action
	known  bool // there is an action
}

// resolve returns what a command stands for, until the next call; or nil and the refusal.
func (d *dialog) resolve(c Command) (r *resolved, refusal string) {
	r = &d.desk.last
	if r.args == len(c.Args) && bytes.Equal(r.name, c.Name()) {
		return r, ""
	}
	r.args = 0
	if r.spec, refusal = d.commands.table.Resolve(c); r.spec == nil {
		return nil, refusal
	}
	r.action, r.known = d.commands.actions[r.spec]
	if len(r.spec.Name) == len(c.Name()) { // it is no subcommand
		r.name, r.args = append(r.name[:0], c.Name()...), len(c.Args)
	}
	return r, ""
}

// operations is what operations are gathered in: a [grid.Batch], whose methods these
// are, or a draft.
type operations interface {
	Do(op space.Op) int
	Get(id space.ID, key []byte) int
	Refuse(err error) int
	Result(at int) (space.Result, error)
	Entry(at int) (space.Entry, error)
	Len() int
	Reset()
}

// pending is a command whose operations are in the batch.
type pending struct {
	reply func(d *dialog, p *pending)
	at    int // place of its first operation
	n     int // number of its operations
	c     Command
	text  string
	of    ticket
}

// emptied is a hash that a command left without fields. It owns its key.
type emptied struct {
	space space.ID
	key   []byte
}

func newDialog(h *Commands, s *Session) *dialog {
	return &dialog{commands: h, session: s, out: s.Out}
}

// borrow begins a pipeline.
func (d *dialog) borrow() {
	x, ok := d.commands.desks.Get().(*desk)
	if !ok {
		x = &desk{}
	}
	d.desk, d.pending = x, x.pending
}

// giveBack ends a pipeline that has been answered.
func (d *dialog) giveBack() {
	x := d.desk
	if x.batch != nil && x.batch.Len() > 0 {
		x.batch.Reset()
	}
	x.pending = d.pending
	x.endBatch()
	if cap(d.keys) > dialogKeep {
		d.keys = nil
	}
	d.desk, d.batch, d.pending = nil, nil, nil
	d.commands.desks.Put(x)
}

// take carries one command out, or gathers it.
func (d *dialog) take(c Command) {
	r, refusal := d.resolve(c)
	if r == nil {
		if d.session.Queue != nil {
			d.session.Queue.Failed = true
		}
		d.refuse(refusal)
		return
	}
	spec, a := r.spec, &r.action
	if !d.session.Authenticated() && spec.Flags&NoAuth == 0 {
		d.refuse("NOAUTH Authentication required.")
		return
	}
	if !r.known {
		d.refuse("ERR '" + spec.Name + "' is not supported")
		return
	}
	d.counts.current.op = a.op
	if d.login.who != nil && !d.permits(spec, a, c) {
		return
	}
	stepwise := a.takesSteps(c)
	switch {
	case d.session.Queue != nil && !a.direct:
		d.queue(c, spec, stepwise && a.within == nil)
	case stepwise:
		d.flush()
		d.alone = spec.Name
		a.alone(d, c)
		d.alone = ""
	case a.local != nil:
		d.flush()
		a.local(d, c)
	case a.unbatched != nil && a.unbatched(d, c):
	default:
		if spec.Flags&Write != 0 && d.desk.reads.any() && d.readsOneOf(spec, c) || d.batchFull() {
			d.flush()
		}
		a.stage(d, c)
	}
}

func (d *dialog) batchFull() bool {
	return d.batch != nil && d.batch.Len() >= dialogBatch || d.desk.returning >= dialogReturning
}

// readsOneOf reports whether the batch looks up one of the keys of a command.
func (d *dialog) readsOneOf(spec *Spec, c Command) bool {
	d.keys = spec.AppendKeys(d.keys[:0], c)
	for _, key := range d.keys {
		if d.desk.reads.has(space.Slot(key)) {
			return true
		}
	}
	return false
}

// flush runs the batch and writes the replies that are pending.
func (d *dialog) flush() {
	if len(d.pending) == 0 {
		return
	}
	if d.batch != nil {
		d.run(d.batch)
	}
	d.answer()
	d.tidy()
}

// answer writes the pending replies and empties the batch.
func (d *dialog) answer() {
	current := d.counts.current
	for i := range d.pending {
		d.counts.current = d.pending[i].of
		d.pending[i].reply(d, &d.pending[i])
	}
	d.counts.current = current
	clear(d.pending)
	d.pending = d.pending[:0]
	if cap(d.pending) > dialogKeep {
		d.pending = nil
	}
	if d.batch != nil {
		d.batch.Reset()
	}
	d.desk.endBatch()
}

// tidy removes hashes that have lost their last field, unless somebody has set
// one since. Until then, and if that fails, they are invisible to every command
// that reads.
func (d *dialog) tidy() {
	if len(d.emptied) == 0 {
		return
	}
	found, take := d.beside(), d.beside()
	for _, e := range d.emptied {
		found.Get(e.space, e.key)
	}
	d.run(found)
	for at, e := range d.emptied {
		if x, err := found.Entry(at); err == nil && isEmptyHash(&x) {
			take.Do(space.Op{Code: space.OpTake, Space: e.space, Key: e.key, Match: x.Version})
		}
	}
	d.emptied = d.emptied[:0]
	d.run(take)
}

// run carries out a batch that is not atomic. In a draft that is done already.
func (d *dialog) run(o operations) {
	b, ok := o.(*grid.Batch)
	if !ok || b.Len() == 0 {
		return
	}
	if err := d.commands.grid.Run(d.ctx, b); err != nil {
		panic("resp: a batch that is not atomic is refused: " + err.Error())
	}
}

// then adds a reply for the command whose operations begin at a place.
func (d *dialog) then(c Command, at, n int, reply func(*dialog, *pending)) *pending {
	d.pending = append(d.pending, pending{})
	p := &d.pending[len(d.pending)-1]
	p.reply, p.at, p.n, p.c, p.of = reply, at, n, c, d.counts.deferred()
	return p
}

// refuse adds an error reply, in its place among the pending ones.
func (d *dialog) refuse(text string) {
	if len(d.pending) == 0 && !d.held {
		d.error(text)
		return
	}
	d.pending = append(d.pending, pending{text: text, of: d.counts.deferred(), reply: func(d *dialog, p *pending) { d.error(p.text) }})
}

// tally returns how many operations of a command were done, and why the command failed if
// one was not, other than for a missing entry.
func (d *dialog) tally(p *pending) (done int64, err error) {
	for i := range p.n {
		switch _, failed := d.result(p.at + i); {
		case failed == nil:
			done++
		case !errors.Is(failed, space.ErrNotFound):
			err = graver(err, failed)
		}
	}
	return done, inPart(done > 0, err)
}

// graver returns that of two failures which is to be told: an unknown outcome, if there is
// one. The first may be nil.
func graver(err, other error) error {
	if err == nil || errors.Is(other, grid.ErrIndeterminate) {
		return other
	}
	return err
}

// inPart returns what a failure means to a command of which a part may have been done: a
// refusal promises that there was no effect.
func inPart(done bool, err error) error {
	if done && err != nil {
		return grid.ErrIndeterminate
	}
	return err
}

// answerOK is the reply of commands that say no more than that all was done.
func (d *dialog) answerOK(p *pending) {
	done, err := d.tally(p)
	if err == nil && done < int64(p.n) {
		err = space.ErrNotFound
	}
	if err != nil {
		d.fail(err)
		return
	}
	d.out.OK()
}

// whether replies 1 or 0, or with the error if there is one.
func (d *dialog) whether(done bool, err error) {
	switch {
	case err != nil:
		d.fail(err)
	case done:
		d.out.Int(1)
	default:
		d.out.Int(0)
	}
}

// get adds a read of a key of the selected database and returns its place.
func (d *dialog) get(key []byte) int {
	if err := checkKey(key); err != nil {
		return d.decline(err)
	}
	id, err := d.spaceOf(d.session.DB())
	if err != nil {
		return d.decline(err)
	}
	d.desk.reads.add(key)
	return d.current().Get(id, key)
}

// do adds an operation on a key of the selected database, which is made if it
// does not exist, and returns its place.
func (d *dialog) do(op space.Op) int {
	if err := checkKey(op.Key); err != nil {
		return d.decline(err)
	}
	id, err := d.makeSpace(op)
	if err != nil {
		return d.decline(err)
	}
	op.Space = id
	return d.current().Do(op)
}

// set is do for a write of a string without options.
func (d *dialog) set(key, value []byte) int {
	if b, ok := d.current().(*grid.Batch); ok && checkKey(key) == nil {
		switch id, err := d.spaceOf(d.session.DB()); {
		case err == nil:
			return b.Set(id, key, value)
		case !errors.Is(err, space.ErrNotFound): // do would wait for the same again
			return d.decline(err)
		}
	}
	return d.do(written(key, value))
}

// decline adds an operation that is known to fail, and returns its place.
func (d *dialog) decline(err error) int {
	at := d.current().Refuse(err)
	if x := d.declined; x != nil {
		x.places = append(x.places, at)
		x.note(err)
	}
	return at
}

func (d *dialog) current() operations {
	if d.batch == nil {
		if d.desk.batch == nil {
			d.desk.batch = d.commands.grid.NewBatch()
		}
		d.batch = d.desk.batch
	}
	return d.batch
}

// beside returns an empty batch for operations beside those of the commands, or the
// draft if there is one, behind what is in it.
func (d *dialog) beside() operations {
	if d.draft != nil {
		return d.draft
	}
	return d.commands.grid.NewBatch()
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
func (d *dialog) spaceOf(db int) (space.ID, error) {
	state := d.commands.grid.Router().State()
	if d.spaces.version != state.Version {
		d.spaces.version, d.spaces.ids = state.Version, [Databases]space.ID{}
	}
	if id := d.spaces.ids[db]; id != 0 {
		return id, nil
	}
	def, err := d.commands.grid.Describe(d.ctx, databaseName(db))
	switch {
	case errors.Is(err, grid.ErrNoSpace):
		return 0, space.ErrNotFound
	case err != nil:
		return 0, err
	}
	d.spaces.ids[db] = def.ID
	return def.ID, nil
}

// makeSpace returns the space of the selected database for an operation that may
// need it to exist.
func (d *dialog) makeSpace(op space.Op) (space.ID, error) {
	id, err := d.spaceOf(d.session.DB())
	if !errors.Is(err, space.ErrNotFound) {
		return id, err
	}
	if op.Code != space.OpWrite && (op.Code != space.OpChange || op.Flags&space.FlagCreate == 0) {
		return 0, space.ErrNotFound
	}
	return d.createSpace(d.session.DB())
}

// absent answers for a database that spaceOf has no space of: as for an empty one if
// that is so, and with the error if nobody knows.
func (d *dialog) absent(err error, empty func()) {
	if errors.Is(err, space.ErrNotFound) {
		empty()
		return
	}
	d.fail(err)
}

func (d *dialog) createSpace(db int) (space.ID, error) {
	if d.login.who.May(access.Need{Right: access.Read, Name: databaseName(db), Some: true}) == nil {
		defer d.asMember()() // to its users a database is always there
	}
	def, err := d.commands.grid.CreateSpace(d.ctx, space.Definition{Name: databaseName(db), Shape: space.ShapeAny})
	if err == nil {
		d.spaces.ids[db] = def.ID
	}
	return def.ID, err
}

// result returns what became of an operation of the batch.
func (d *dialog) result(at int) (space.Result, error) { return d.batch.Result(at) }

// entry returns what a read found; ok is false if there is nothing. A hash
// without fields is nothing.
func (d *dialog) entry(at int) (e space.Entry, ok bool, err error) {
	e, err = d.batch.Entry(at)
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
func (d *dialog) lookup(key []byte) (e space.Entry, ok bool, err error) {
	b := d.current()
	at := d.get(key)
	d.run(b)
	e, ok, err = d.entry(at)
	b.Reset()
	d.desk.reads.clear()
	return e, ok, err
}

// one carries out one operation on a key by itself.
func (d *dialog) one(op space.Op) (space.Result, error) {
	b := d.current()
	at := d.do(op)
	d.run(b)
	r, err := b.Result(at)
	b.Reset()
	return r, err
}
