package resp

import (
	"errors"
	"slices"
	"strconv"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/declared"
)

// A transaction that one command of one partition cannot carry is written as a
// draft first: its commands run one after the other on copies of the entries that
// they touch, in a partition that nobody else sees. What has changed there is then
// committed together, if all that was read still holds; otherwise the draft is
// written again. So every command that works on keys can be part of it, whatever
// it has to know before it writes, and the replies are those of one moment.

const (
	// draftClock is the time in the partition of a draft, where it stands still.
	draftClock space.Time = 1
	// draftReplyBytes bounds the replies of a draft, which are held until it is
	// committed.
	draftReplyBytes = 64 << 20
	// draftLogBytes bounds the changelog of a draft's partition, which has no reader.
	draftLogBytes = 4 << 20
)

var (
	errWatched       = errors.New("resp: a watched key has changed")
	errDraftReplies  = errors.New("the replies of a transaction have at most 64 MiB together (split it)")
	errDraftOvertook = errors.New("resp: others have changed what the draft was written from")
	errDraftKeys     = &space.Error{
		Code: space.CodeTooLarge, Detail: "a transaction in one partition reads and writes at most " + strconv.Itoa(space.MaxOps) + " keys",
		Hint: "nothing was changed; split it",
	}
)

// draft is what a transaction is about to make of the entries that it touches. It
// takes the place of a batch in a dialog; operations take effect in it at once.
type draft struct {
	d      *dialog
	origin origin
	pages  *space.Partition

	defs    map[space.ID]*space.Definition
	copies  map[place]*copied
	order   []*copied // of the first touch
	results []outcome
	// failed is why the draft cannot be finished: an entry could not be read.
	failed error
	// refusals are the error replies, which count once the draft is committed.
	refusals []string
}

// place is where an entry is.
type place struct {
	space space.ID
	key   string
}

// copied is an entry that the draft has a copy of, or knows to be absent.
type copied struct {
	name    string // of the space
	space   space.ID
	key     []byte
	looked  bool       // it was read, and has to be unchanged at the commit
	exists  bool       // as read
	found   grid.Entry // as read
	version space.Seq  // of the copy as it came into the draft, 0 if there was none
	end     space.Time // of its lease there
}

// outcome is what became of an operation.
type outcome struct {
	result space.Result
	err    error
}

// origin is where a draft gets entries from, and what it leaves its changes to.
type origin interface {
	// read returns an entry, whose version the commit checks; ok is false if there
	// is none.
	read(c *copied) (e grid.Entry, ok bool, err error)
	// write has an entry written by the commit. Its Lease says how long it lasts
	// from then on; kept says that the lease it has goes on.
	write(c *copied, e grid.Entry, kept bool) error
	// take has an entry removed by the commit, if there is one.
	take(c *copied) error
}

var _ operations = (*draft)(nil)

func newDraft(d *dialog, from origin) *draft {
	// Only its results are sent, so the level of the grid does not matter.
	pages, level := space.New(0, space.History{1}), space.LevelCommand(space.NewestLevel)
	pages.Apply(draftClock, &level)
	return &draft{
		d: d, origin: from, pages: pages,
		defs: map[space.ID]*space.Definition{}, copies: map[place]*copied{},
	}
}

// Do implements operations.
func (x *draft) Do(op space.Op) int {
	r, err := x.carryOut(op)
	x.results = append(x.results, outcome{r, err})
	return len(x.results) - 1
}

// Get implements operations.
func (x *draft) Get(id space.ID, key []byte) int {
	return x.Do(space.Op{Code: space.OpRead, Space: id, Key: key})
}

// Refuse implements operations.
func (x *draft) Refuse(err error) int {
	x.results = append(x.results, outcome{err: err})
	return len(x.results) - 1
}

// Result implements operations.
func (x *draft) Result(at int) (space.Result, error) { return x.results[at].result, x.results[at].err }

// Entry implements operations.
func (x *draft) Entry(at int) (space.Entry, error) {
	r, err := x.Result(at)
	if err != nil {
		return space.Entry{}, err
	}
	return r.Entries[0], nil
}

// Len implements operations.
func (x *draft) Len() int { return len(x.results) }

// Reset implements operations. What the operations have done stays.
func (x *draft) Reset() {
	clear(x.results)
	x.results = x.results[:0]
}

func (x *draft) carryOut(op space.Op) (space.Result, error) {
	if x.failed == nil {
		x.failed = x.define(op.Space)
	}
	at := place{op.Space, string(op.Key)}
	// What a write replaces whatever is there need not be read.
	blind := op.Code == space.OpWrite && op.Mode == space.ModeUpsert && op.Match == 0 && op.Flags == 0
	if x.failed == nil && x.copies[at] == nil && !blind {
		_, x.failed = x.copy(at)
	}
	if x.failed != nil {
		return space.Result{}, x.failed
	}
	if err := declared.Conform(x.defs[op.Space], &op); err != nil {
		return space.Result{Code: space.CodeInvalid}, err
	}
	r := x.apply(op)
	if r.Code == space.OK && x.copies[at] == nil {
		x.add(at, &copied{})
	}
	return r, r.Code.Err()
}

// apply runs one operation on the copies.
func (x *draft) apply(op space.Op) space.Result {
	if log := x.pages.Changelog(); log.Bytes() > draftLogBytes {
		trim := space.TrimCommand(space.Trim{Floor: log.Last()})
		x.pages.Apply(draftClock, &trim)
	}
	ops, results := []space.Op{op}, make([]space.Result, 1)
	if x.pages.Direct(draftClock, ops, results) {
		return results[0]
	}
	// It is not valid, and is refused with its reason where commands are read.
	c := space.Command{Independent: true, Ops: ops}
	reply, err := space.DecodeReply(x.pages.ApplyBytes(draftClock, c.Append(nil)))
	if err != nil {
		panic("resp: the reply to an operation of a draft does not decode: " + err.Error())
	}
	if len(reply.Results) == 1 {
		return reply.Results[0]
	}
	return space.Result{Code: reply.Code}
}

// define makes the space of a database known to the draft.
func (x *draft) define(id space.ID) error {
	if x.defs[id] != nil {
		return nil
	}
	db := slices.Index(x.d.spaces.ids[:], id)
	if db < 0 {
		panic("resp: a draft is to change a space of no database")
	}
	name := databaseName(db)
	def, err := x.d.commands.grid.Describe(x.d.ctx, name)
	if err != nil {
		return err
	}
	// What decides whether an entry may be written, and nothing that costs.
	c := space.DefineCommand(&space.Definition{ID: id, Name: name, Shape: def.Shape, Key: def.Key, Lease: def.Lease, Routing: def.Routing})
	if reply, err := space.DecodeReply(x.pages.Apply(draftClock, &c)); err != nil || reply.Err() != nil {
		return errors.Join(err, reply.Err())
	}
	x.defs[id] = &def
	return nil
}

func (x *draft) add(at place, c *copied) {
	c.name, c.space, c.key = x.defs[at.space].Name, at.space, []byte(at.key)
	x.copies[at] = c
	x.order = append(x.order, c)
}

// copy reads an entry into the draft.
func (x *draft) copy(at place) (*copied, error) {
	c := &copied{looked: true}
	x.add(at, c)
	var err error
	if c.found, c.exists, err = x.origin.read(c); err != nil || !c.exists {
		return c, err
	}
	op := space.Op{Code: space.OpWrite, Space: c.space, Key: c.key, Value: c.found.Value, Kind: c.found.Kind, Lease: space.Forever}
	if op.Value == nil {
		op.Value = []byte{}
	}
	if c.found.Deadline != space.Never {
		left, err := x.d.leftOf(c.key, c.found.Deadline)
		if err != nil {
			return c, err
		}
		op.Lease = max(left, 1)
	}
	if r := x.apply(op); r.Code != space.OK {
		return c, r.Code.Err()
	}
	e, _ := x.pages.Get(c.space, c.key)
	c.version, c.end = e.Version, e.Deadline
	return c, nil
}

// holds reports whether a watched key is as it was.
func (x *draft) holds(w watched) error {
	id, err := x.d.spaceOf(w.db)
	if err == nil {
		err = x.define(id)
	}
	switch {
	case isNotFound(err): // it was there when the key was watched
		return errWatched
	case err != nil:
		return err
	}
	at := place{id, string(w.key)}
	c := x.copies[at]
	if c == nil {
		if c, err = x.copy(at); err != nil {
			return err
		}
	}
	if version := c.found.Version; c.exists && version != w.version || !c.exists && w.version != 0 {
		return errWatched
	}
	return nil
}

// finish leaves to the origin what the draft has changed.
func (x *draft) finish() error {
	for _, c := range x.order {
		e, code := x.pages.Get(c.space, c.key)
		var err error
		switch {
		case code == space.OK && e.Version == c.version, code != space.OK && c.looked && !c.exists:
			continue
		case code != space.OK:
			err = x.origin.take(c)
		default:
			err = x.write(c, &e)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (x *draft) write(c *copied, e *space.Entry) (err error) {
	lease, kept := space.Forever, c.exists && e.Deadline == c.end
	switch {
	case e.Deadline == space.Never:
	case kept: // counted again, for time has passed since it was read
		lease, err = x.d.leftOf(c.key, c.found.Deadline)
	default:
		lease = e.Deadline.Sub(draftClock)
	}
	if err != nil {
		return err
	}
	if e.Deadline != space.Never {
		lease = max(lease, 1)
	}
	return x.origin.write(c, grid.Entry{Key: c.key, Value: e.Value, Kind: e.Kind, Lease: lease}, kept)
}

// manyParts is an origin of any partitions: a transaction of the grid.
type manyParts struct{ tx *grid.Tx }

func (o manyParts) read(c *copied) (e grid.Entry, ok bool, err error) {
	e, err = o.tx.Read(c.name, c.key)
	if isNotFound(err) {
		return e, false, nil
	}
	return e, err == nil, err
}

// write implements origin. A transaction of the grid grants every lease anew, so
// one that is kept ends later by as long as the commit takes.
func (o manyParts) write(c *copied, e grid.Entry, _ bool) error { return o.tx.Write(c.name, e) }

func (o manyParts) take(c *copied) error {
	_, err := o.tx.Take(c.name, c.key)
	if isNotFound(err) {
		return nil
	}
	return err
}

// onePart is an origin of one partition: what was read is checked, and what has
// changed written, by one command.
type onePart struct {
	d      *dialog
	commit *grid.Batch
	writes int
}

func (o *onePart) read(c *copied) (e grid.Entry, ok bool, err error) {
	if o.commit.Len() >= space.MaxOps {
		return e, false, errDraftKeys
	}
	b := o.d.commands.grid.NewBatch()
	at := b.Get(c.space, c.key)
	o.d.run(b)
	found, err := b.Entry(at)
	if err != nil && !isNotFound(err) {
		return e, false, err
	}
	o.commit.Do(space.Op{Code: space.OpCheck, Space: c.space, Key: c.key, Match: found.Version})
	return grid.Entry{Value: found.Value, Kind: found.Kind, Version: found.Version, Deadline: found.Deadline}, err == nil, nil
}

func (o *onePart) write(c *copied, e grid.Entry, kept bool) error {
	op := space.Op{Code: space.OpWrite, Space: c.space, Key: c.key, Value: e.Value, Kind: e.Kind, Lease: e.Lease}
	if kept {
		op.Flags = space.FlagKeepLease
	}
	o.commit.Do(op)
	o.writes++
	return nil
}

func (o *onePart) take(c *copied) error {
	if !c.looked {
		var err error
		if _, c.exists, err = o.read(c); err != nil || !c.exists {
			return err
		}
	}
	o.commit.Do(space.Op{Code: space.OpTake, Space: c.space, Key: c.key})
	o.writes++
	return nil
}

// conclude commits. It fails with errDraftOvertook if what was read does not hold
// any more.
func (o *onePart) conclude() error {
	if o.writes == 0 && o.commit.Len() < 2 {
		return nil // one read is of one moment by itself
	}
	if err := o.d.commands.grid.Run(o.d.ctx, o.commit); err != nil {
		return err
	}
	for at := range o.commit.Len() {
		r, err := o.commit.Result(at)
		switch r.Code {
		case space.OK, space.CodeAborted:
			if err != nil && r.Code == space.OK {
				return err
			}
		case space.CodeConflict, space.CodeNotFound, space.CodeLocked, space.CodeTrimmed:
			return errDraftOvertook
		default:
			return err
		}
	}
	return nil
}
