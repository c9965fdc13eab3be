package resp

import (
	"bytes"
	"cmp"
	"errors"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/encoding/order"
	"github.com/spacegrid/spacegrid/internal/entry/declared"
	"github.com/spacegrid/spacegrid/internal/service/hosting"
	"github.com/spacegrid/spacegrid/internal/service/pubsub"
)

// A transaction that does not fit into one command of one partition uses optimistic concurrency
// control. Its commands run in order on an overlay: a private partition with copies of the entries
// that they touch. The overlay's changes are then committed atomically, provided that everything it
// read is unchanged. Otherwise the transaction is retried on a new overlay. Any command on keys can
// therefore be part of a transaction, even one that reads before it writes, and all replies reflect
// a single point in time.

const (
	// overlayClock is the constant time of an overlay's private partition.
	overlayClock space.Time = 1
	// txnReplyBytes limits the replies of a transaction, which are buffered until it commits.
	txnReplyBytes = 64 << 20
	// overlayLogBytes limits the changelog of an overlay's private partition, which has no reader.
	overlayLogBytes = 4 << 20
	// usualReadTime is the part of a read that does not count as waiting, so that very many reads add up.
	usualReadTime = 5 * time.Millisecond
)

var (
	errWatched       = errors.New("resp: a watched key has changed")
	errTxnReplyLimit = errors.New("the replies of a transaction have at most 64 MiB together (split it)")
)

// txnOverlay holds the uncommitted state of the entries that a transaction touches. It replaces the
// batch of a connState, and applies each operation immediately.
type txnOverlay struct {
	overlayMemory
	cs *connState
	tx *grid.Tx // supplies the entries, and collects their changes for the commit

	writes uint32 // operations that have written or removed an entry
	// failed is the error that prevents the overlay from committing, such as a failed read.
	failed   error
	declined declinedOps
	// errorReplies are the error replies so far. They are counted only if the transaction commits.
	errorReplies []string
	// messages are published once, in order, if the transaction commits.
	messages []*pubsub.Message
	// wall is the time that a script has seen, if it has asked.
	wall time.Time
	// loaded is the size of the stored values that have been copied, and grown is by how much the copies have exceeded
	// that at their peaks. A script has a limit for each.
	loaded, grown int
	// waited is the time that reads have spent waiting for a leader or a key, which a script is not charged for.
	waited time.Duration
}

// entryKey identifies an entry across spaces.
type entryKey struct {
	space space.ID
	key   string
}

// entryCopy tracks an entry that the overlay has copied, has written or knows to be absent.
type entryCopy struct {
	name    string // of the space
	space   space.ID
	key     []byte
	wasRead bool       // if so, the commit validates it
	exists  bool       // as read
	found   grid.Entry // as read
	version space.Seq  // of the copy when it was loaded; 0 if there was none
	end     space.Time // of the copy's lease, on overlayClock
	peak    int        // the largest size that the copy's value has had
	// structure is the real kind of the copy if that stands for a structure, and otherwise 0.
	structure space.Kind
	// bits is the value after a change of bits. If bitsChanged is set, it is newer than that of the private partition.
	bits        []byte
	bitsChanged bool
	// place orders the entry's net write among those of the transaction. removed says that the last one was a removal.
	place   order.Place
	removed bool
}

// opOutcome is the result or the error of one operation.
type opOutcome struct {
	result space.Result
	err    error
}

var _ opBatch = (*txnOverlay)(nil)

// now returns the wall time. It stands still during an attempt of a transaction.
func (cs *connState) now() time.Time {
	if cs.overlay == nil {
		return cs.commands.grid.Wall()
	}
	if cs.overlay.wall.IsZero() {
		cs.overlay.wall = cs.commands.grid.Wall()
	}
	return cs.overlay.wall
}

// Do implements opBatch.
func (ov *txnOverlay) Do(op space.Op) int {
	r, err := ov.execute(op)
	ov.results = append(ov.results, opOutcome{r, err})
	return len(ov.results) - 1
}

// Get implements opBatch.
func (ov *txnOverlay) Get(id space.ID, key []byte) int {
	r, err := ov.read(id, key)
	ov.results = append(ov.results, opOutcome{r, err})
	return len(ov.results) - 1
}

// read is a faster form of execute for an OpRead without conditions.
func (ov *txnOverlay) read(id space.ID, key []byte) (space.Result, error) {
	c := ov.prepare(id, key, false)
	if ov.failed != nil {
		return space.Result{}, ov.failed
	}
	ov.writeBackBits(c)
	e, code := ov.scratch.Get(id, key)
	if code != space.OK {
		return space.Result{Code: code}, code.Err()
	}
	e.Kind = cmp.Or(c.structure, e.Kind)
	return space.Result{Version: e.Version, Entries: []space.Entry{e}}, nil
}

// Refuse implements opBatch.
func (ov *txnOverlay) Refuse(err error) int {
	ov.results = append(ov.results, opOutcome{err: err})
	return len(ov.results) - 1
}

// Result implements opBatch.
func (ov *txnOverlay) Result(at int) (space.Result, error) {
	return ov.results[at].result, ov.results[at].err
}

// Entry implements opBatch.
func (ov *txnOverlay) Entry(at int) (space.Entry, error) {
	r, err := ov.Result(at)
	if err != nil {
		return space.Entry{}, err
	}
	return r.Entries[0], nil
}

// Len implements opBatch.
func (ov *txnOverlay) Len() int { return len(ov.results) }

// Reset implements opBatch. It drops the results but keeps the effects of the operations.
func (ov *txnOverlay) Reset() {
	clear(ov.results)
	ov.results = ov.results[:0]
}

// prepare returns the copy of an entry, which it loads on first use. A blind write does not depend on the old entry, so
// that needs no read, and gets nil. The caller must check ov.failed.
func (ov *txnOverlay) prepare(id space.ID, key []byte, blind bool) *entryCopy {
	if ov.failed == nil {
		ov.failed = ov.define(id)
	}
	c := ov.copies[entryKey{id, string(key)}]
	switch {
	case ov.failed != nil, c != nil:
	case blind:
		ov.removeLeftover(id, key)
	default:
		c, ov.failed = ov.copy(id, key)
	}
	return c
}

func (ov *txnOverlay) execute(op space.Op) (space.Result, error) {
	c := ov.prepare(op.Space, op.Key, op.Code == space.OpWrite && op.Mode == space.ModeUpsert && op.Match == 0 && op.Flags == 0)
	if ov.failed != nil {
		return space.Result{}, ov.failed
	}
	if err := declared.Conform(ov.defs[op.Space], &op); err != nil {
		return space.Result{Code: space.CodeInvalid}, err
	}
	if r, ok := c.changeBits(&op); ok {
		return r, nil
	}
	ov.writeBackBits(c)
	last := ov.scratch.Changelog().Last()
	r, err := ov.executeAny(c, op)
	if err == nil && c == nil {
		c = ov.add(op.Space, op.Key)
	}
	if c != nil {
		e, code := ov.scratch.Get(c.space, c.key)
		peak := max(c.peak, len(e.Value))
		ov.grown, c.peak = ov.grown+peak-c.peak, peak
		if err == nil && changesBits(&op) {
			c.bits = e.Value
		}
		if ov.scratch.Changelog().Last() != last {
			ov.place(c, code != space.OK)
		}
	}
	return r, err
}

// place numbers a write or a removal.
func (ov *txnOverlay) place(c *entryCopy, removed bool) {
	switch ov.writes++; {
	case removed:
		c.place.AddRemoval(ov.writes)
	case c.removed || c.place.Write == 0:
		c.place.AddWrite(ov.writes)
	}
	c.removed = removed
}

// apply runs one operation on the private partition.
func (ov *txnOverlay) apply(op space.Op) space.Result {
	if log := ov.scratch.Changelog(); log.Bytes() > overlayLogBytes {
		trim := space.TrimCommand(space.Trim{Floor: log.Last()})
		ov.scratch.Apply(overlayClock, &trim)
		ov.trimmed = true
	}
	ov.op[0], ov.result[0] = op, space.Result{}
	if ov.scratch.Direct(overlayClock, ov.op[:], ov.result[:]) {
		return ov.result[0]
	}
	// The operation is invalid. Send it through the command decoder to get the reason.
	c := space.Command{Independent: true, Ops: ov.op[:]}
	reply, err := space.DecodeReply(ov.scratch.ApplyBytes(overlayClock, c.Append(nil)))
	if err != nil {
		panic("resp: the reply to an operation of a draft does not decode: " + err.Error())
	}
	if len(reply.Results) == 1 {
		return reply.Results[0]
	}
	return space.Result{Code: reply.Code}
}

// define defines the space of a database in the private partition.
func (ov *txnOverlay) define(id space.ID) error {
	if ov.defs[id] != nil {
		return nil
	}
	db := slices.Index(ov.cs.spaces.ids[:], id)
	if db < 0 {
		panic("resp: a draft is to change a space of no database")
	}
	def, err := ov.cs.definitionOf(db)
	if err != nil {
		return err
	}
	if err := def.CheckMode(aTransaction); err != nil {
		return err
	}
	if !ov.scratch.Has(id) {
		// Copy the settings that validate writes, and omit costly ones such as indexes.
		c := space.DefineCommand(&space.Definition{ID: id, Name: def.Name, Shape: def.Shape, Key: def.Key, Lease: def.Lease, Routing: def.Routing})
		if reply, err := space.DecodeReply(ov.scratch.Apply(overlayClock, &c)); err != nil || reply.Err() != nil {
			return errors.Join(err, reply.Err())
		}
	}
	ov.defs[id] = def
	return nil
}

// definitionOf returns the definition of a database, which the caller must not modify.
func (cs *connState) definitionOf(db int) (*space.Definition, error) {
	g, name := cs.commands.grid, databaseName(db)
	if def, ok := engine.Router(g).State().Space(name); ok && cs.commands.gate == nil && g.Node() != nil {
		return def, nil // without the copy and the check of rights that Describe makes
	}
	def, err := g.Describe(cs.ctx, name)
	return &def, err
}

// add begins to track an entry.
func (ov *txnOverlay) add(id space.ID, key []byte) (c *entryCopy) {
	if n := len(ov.spare); n > 0 {
		c, ov.spare = ov.spare[n-1], ov.spare[:n-1]
	} else {
		c = &entryCopy{}
	}
	c.name, c.space, c.key = ov.defs[id].Name, id, bytes.Clone(key)
	ov.copies[entryKey{id, string(key)}] = c
	ov.order = append(ov.order, c)
	return c
}

// copy loads an entry from the transaction into the overlay.
func (ov *txnOverlay) copy(id space.ID, key []byte) (*entryCopy, error) {
	defer ov.noteWait(time.Now())
	c := ov.add(id, key)
	c.wasRead = true
	found, err := ov.tx.Read(c.name, c.key)
	switch {
	case isNotFound(err):
		ov.removeLeftover(id, c.key)
		return c, nil
	case err != nil:
		return c, err
	}
	c.found, c.exists, c.peak = found, true, len(found.Value)
	ov.loaded += c.peak
	op := space.Op{Code: space.OpWrite, Space: c.space, Key: c.key, Value: c.found.Value, Kind: c.found.Kind, Lease: space.Forever}
	if op.Value == nil {
		op.Value = []byte{}
	}
	if op.Kind.IsStructure() {
		c.structure, op.Kind = op.Kind, space.KindBytes
	}
	if c.found.Deadline != space.Never {
		left, err := ov.cs.timeUntil(c.space, c.key, c.found.Deadline)
		if err != nil {
			return c, err
		}
		op.Lease = max(left, 1)
	}
	if r := ov.apply(op); r.Code != space.OK {
		return c, r.Code.Err()
	}
	e, _ := ov.scratch.Get(c.space, c.key)
	c.version, c.end = e.Version, e.Deadline
	return c, nil
}

func (ov *txnOverlay) noteWait(began time.Time) { ov.waited += max(time.Since(began)-usualReadTime, 0) }

// checkWatch returns errWatched if a watched key has changed.
func (ov *txnOverlay) checkWatch(w watchedKey) error {
	id, err := ov.cs.spaceOf(w.db)
	if err == nil {
		err = ov.define(id)
	}
	switch {
	case isNotFound(err): // the space existed when the key was watched
		return errWatched
	case err != nil:
		return err
	}
	c := ov.copies[entryKey{id, string(w.key)}]
	if c == nil {
		if c, err = ov.copy(id, w.key); err != nil {
			return err
		}
	}
	if version := c.found.Version; c.exists && version != w.version || !c.exists && w.version != 0 {
		return errWatched
	}
	return nil
}

// finish passes the overlay's changes to the transaction, in the order in which they were made, which an ordered sink
// repeats. A hash that was deleted and written again is deleted first, so that it becomes a new row.
func (ov *txnOverlay) finish() error {
	var recreated []*entryCopy
	for _, c := range ov.order {
		if c.place.Deleted != 0 && c.exists && c.structure == 0 && c.found.Kind == space.KindFields {
			recreated = append(recreated, c)
		}
	}
	slices.SortFunc(recreated, func(a, b *entryCopy) int { return cmp.Compare(a.place.Deleted, b.place.Deleted) })
	slices.SortStableFunc(ov.order, func(a, b *entryCopy) int { return cmp.Compare(a.place.Write, b.place.Write) })
	for _, c := range ov.order {
		for ; len(recreated) > 0 && recreated[0].place.Deleted < c.place.Write; recreated = recreated[1:] {
			if _, err := ov.tx.Delete(recreated[0].name, recreated[0].key); err != nil {
				return err
			}
			recreated[0].exists, recreated[0].version = false, 0 // even a copy that was passed on earlier must be written again
		}
		if err := ov.passOn(c); err != nil {
			return err
		}
	}
	return nil
}

// spansPartitions reports whether the overlay has used keys of several partitions.
func (ov *txnOverlay) spansPartitions() bool {
	var s partitionSet
	for _, c := range ov.order {
		s.add(ov.cs.partitionOf(c.space, c.key))
	}
	return s.several
}

// passOn passes the change of one entry to the transaction, unless it has that already.
func (ov *txnOverlay) passOn(c *entryCopy) (err error) {
	ov.writeBackBits(c)
	e, code := ov.scratch.Get(c.space, c.key)
	switch {
	case code == space.OK && e.Version == c.version, code != space.OK && c.wasRead && !c.exists:
		return nil
	case code != space.OK:
		// A take would return the entry in the reply to the commit, whose size is limited.
		_, err = ov.tx.Delete(c.name, c.key)
	case c.structure != 0:
		return ov.passOnLease(c, &e)
	default:
		err = ov.write(c, &e)
	}
	c.wasRead, c.exists, c.version, c.end, c.found.Deadline = true, code == space.OK, e.Version, e.Deadline, space.Never
	return err
}

func (ov *txnOverlay) write(c *entryCopy, e *space.Entry) error {
	var lease time.Duration
	switch {
	case e.Deadline == space.Never:
		lease = space.Forever
	case c.exists && e.Deadline == c.end && c.found.Deadline != space.Never:
		lease = hosting.KeepLease
	default:
		lease = max(e.Deadline.Sub(overlayClock), 1)
	}
	return ov.tx.Write(c.name, grid.Entry{Key: c.key, Value: e.Value, Kind: e.Kind, Lease: lease})
}
