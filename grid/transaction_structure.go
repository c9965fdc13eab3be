package grid

import (
	"bytes"
	"cmp"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/internal/txqueue"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
	"github.com/spacegrid/spacegrid/internal/entry/structop"
)

// A transaction commits its requests for a structure, and not the resulting elements. It tries each out first to get
// its result, and validates the version of the structure's entry, so the commit has the same outcome.
//
// If the structure is new or this process has a replica of it, the requests run on an O(1) copy. Otherwise each goes to
// the leader as a query, together with the writes before it.

// requestCoders saves an allocation for each request that a transaction decodes.
var requestCoders = sync.Pool{New: func() any { return new(structure.Coder) }}

// txElements is what a transaction has done with the structure under one key.
type txElements struct {
	txqueue.Elements // its Local is set by freeze
	editor           structure.Editor
	kind             structure.Kind

	before []space.Op     // what the transaction has done to the key until then
	writes [][]byte       // the requests that have changed something
	work   structure.Work // what those have cost
	lease  time.Duration  // if they create the structure
	renews bool           // the lease of the txEntry is granted afterwards
}

// Do runs an operation on a structure in the transaction, as [Batch.Do] would, and returns its result. It takes
// OpStructure, and OpRenew of a structure. It is for ports: applications use [ListOf] and its siblings. After a refusal
// the structure is unchanged, and the transaction may continue.
func (tx *Tx) Do(spaceName string, op space.Op) (space.Result, error) {
	x, err := tx.touch(spaceName, op.Key)
	if err == nil && !x.looked {
		err = tx.source.fetch(x, false)
	}
	switch {
	case err != nil:
		return space.Result{}, err
	case op.Code == space.OpRenew:
		return space.Result{}, tx.renewStructure(x, op.Lease)
	case op.Code != space.OpStructure:
		return space.Result{}, &space.Error{Code: space.CodeInvalid, Detail: "Tx.Do takes only operations on structures", Hint: "use Read, Write or Change"}
	}
	op.Value = bytes.Clone(op.Value) // the commit and the copy's edits keep it
	coder := requestCoders.Get().(*structure.Coder)
	defer func() {
		coder.Reset()
		requestCoders.Put(coder)
	}()
	req, err := coder.Decode(op.Value)
	if err != nil {
		return space.Result{}, (&space.Command{Ops: []space.Op{op}}).Validate()
	}
	kind := structure.KindOf(req)
	if x.present && x.entry.Kind == Fields && kind == structure.Map && !structure.Writes(req) {
		return space.Result{Entries: []space.Entry{{Key: op.Key, Kind: Fields, Value: bytes.Clone(x.entry.Value)}}}, nil
	}
	if structure.Writes(req) {
		if err := tx.checkStructures(spaceName); err != nil {
			return space.Result{}, err
		}
	}
	r, err := tx.request(x, req, &op)
	if err != nil {
		return space.Result{}, err
	}
	return structop.Outcome(kind, &r), tx.source.checkLimits()
}

func (tx *Tx) checkStructures(spaceName string) error {
	if tx.source.level() < space.LevelStructures {
		return errNoStructures
	}
	def, err := tx.source.definition(spaceName)
	if err != nil {
		return err
	}
	return def.CheckStructures()
}

// request runs a request on the transaction's view of an entry.
func (tx *Tx) request(x *txEntry, req structure.Request, op *space.Op) (structure.Result, error) {
	kind := structure.KindOf(req)
	if x.present && x.entry.Kind != space.Kind(kind) && (x.entry.Kind != Fields || kind != structure.Map) {
		return structure.Result{}, ErrWrongKind
	}
	d, err := tx.elementsOf(x, kind)
	if err != nil {
		return structure.Result{}, err
	}
	if structure.Writes(req) && d.work.Exhausted() { // as the commit would refuse it
		return structure.Result{}, structop.ErrTooManyEdits
	}
	a, err := tx.try(x, d, req, op.Value)
	if err = cmp.Or(err, space.Code(a.Refusal).Err()); err != nil || !a.Result.Changed {
		if x.present && x.entry.Kind.IsStructure() {
			x.elements = d
		}
		return a.Result, err
	}
	d.work = d.work.Add(a.Result.Work)
	if d.writes, tx.bytes = append(d.writes, op.Value), tx.bytes+len(op.Value); d.Base != 0 {
		d.Tried = append(d.Tried, op.Value)
	}
	switch {
	case a.Kind == 0: // the last element is gone
		tx.put(x, Entry{Key: x.entry.Key})
		x.present, x.deleted = false, true
		return a.Result, nil
	case !x.present:
		d.lease, x.lease, x.keepsLease = op.Lease, op.Lease, false
	case !x.written:
		x.lease, x.keepsLease = Forever, true
	}
	tx.put(x, Entry{Key: x.entry.Key, Kind: space.Kind(a.Kind), Value: a.Root, Deadline: x.entry.Deadline})
	x.elements = d
	return a.Result, nil
}

// elementsOf returns the transaction's state of a structure, which is new if it has not used the elements yet.
func (tx *Tx) elementsOf(x *txEntry, kind structure.Kind) (*txElements, error) {
	if x.elements != nil {
		return x.elements, nil
	}
	d := &txElements{kind: kind, before: x.appendWrite(nil, true)}
	switch {
	case !x.present:
	case x.entry.Kind == Fields:
		d.Local = structure.MapOf(x.entry.Value)
	case x.inherited != nil:
		d.Elements = *x.inherited
		d.Tried = slices.Clip(d.Tried)
	default:
		stored, err := tx.source.storedElements(x)
		if err != nil {
			return nil, err
		}
		d.Elements = stored
	}
	d.editor.Reset(d.Local)
	return d, nil
}

// storedElements uses the member's replica if that has the version which was read. Otherwise requests go to the leader.
func (s *gridSource) storedElements(x *txEntry) (txqueue.Elements, error) {
	s.writer = true // a snapshot has no elements for a retry
	if s.g.node != nil {
		if local := s.g.node.Elements(x.key.space, x.entry.Key, x.version); local != nil {
			return txqueue.Elements{Local: local}, nil
		}
	}
	return txqueue.Elements{Base: x.version}, nil
}

// storedElements returns the structure as it is now. If it has changed since its entry was read, the commit fails and
// the handler runs again.
func (s *groupSource) storedElements(x *txEntry) (txqueue.Elements, error) {
	local := s.view.Elements(x.partition, x.key.space, x.entry.Key)
	e, _ := s.view.GetIn(x.partition, x.key.space, x.entry.Key)
	x.torn = local == nil || e.Version != x.version
	return txqueue.Elements{Local: local}, nil
}

// try returns the outcome of a request after the transaction's earlier ones.
func (tx *Tx) try(x *txEntry, d *txElements, req structure.Request, encoded []byte) (a structure.Answer, err error) {
	if d.Base == 0 {
		a.Result, a.Refusal = d.editor.DoWhole(req)
		if d.editor.Edits = d.editor.Edits[:0]; a.Result.Changed && d.editor.Exists() {
			a.Kind, a.Root = d.editor.Kind(), d.editor.AppendRoot(nil)
		}
		return a, nil
	}
	return tx.source.asGrid().tryOnLeader(x, d, req, encoded) // no other source sets a base
}

// tryOnLeader is try for a structure of which this process has no copy.
func (s *gridSource) tryOnLeader(x *txEntry, d *txElements, req structure.Request, encoded []byte) (a structure.Answer, err error) {
	l := &cluster.Lookup{Get: cluster.Get{
		Partition: s.g.partitionOf(x.key.space, x.entry.Key), Space: x.key.space, Key: x.entry.Key,
		Query: &structure.Query{Requests: append(slices.Clip(d.Tried), encoded), Version: uint64(d.Base)},
	}}
	if s.g.router.Read(s.tx.ctx, rpc.Tentative, []*cluster.Lookup{l}); !structure.Writes(req) {
		s.g.readPages(s.tx.ctx, rpc.Tentative, l)
	}
	switch {
	case l.Err == nil && l.Found.Answer == nil, errors.Is(l.Err, errPageLost):
		x.written = x.written || structure.Writes(req) // so that the retry asks for an exclusive lock
		s.queue.LostAt(queuedTx{&s.tx}, x.key.inQueue())
		s.queue.CloseBatch() // it has cached the stale version
		return a, s.tx.failed(s.tx.markConflict())
	case l.Err != nil:
		return a, s.tx.failed(l.Err)
	}
	return *l.Found.Answer, nil
}

func (tx *Tx) renewStructure(x *txEntry, lease time.Duration) error {
	switch {
	case !x.present:
		return ErrNotFound
	case !x.entry.Kind.IsStructure():
		return ErrWrongKind
	}
	d, err := tx.elementsOf(x, structure.Kind(x.entry.Kind))
	if err != nil {
		return err
	}
	x.elements, d.renews = d, true
	x.written, x.lease, x.keepsLease, x.entry.Deadline = true, lease, false, space.Never
	return nil
}

// appendOps appends the operations that commit the transaction's changes to the structure of x.
func (d *txElements) appendOps(ops []space.Op, x *txEntry) []space.Op {
	ops = append(ops, d.before...)
	if len(d.writes) > 0 {
		op := space.Op{Code: space.OpStructure, Space: x.key.space, Key: x.entry.Key, Lease: d.lease, Value: d.writes[0]}
		if len(d.writes) > 1 {
			op.Value = structure.Encode(nil, &structure.Sequence{Kind: d.kind, Requests: d.writes})
		}
		ops = append(ops, op)
	}
	if d.renews {
		ops = append(ops, space.Op{Code: space.OpRenew, Space: x.key.space, Key: x.entry.Key, Lease: x.lease})
	}
	return ops
}

// freeze returns the content for the transactions behind this one in its batch. It returns nil for nil.
func (d *txElements) freeze() *txqueue.Elements {
	if d == nil {
		return nil
	}
	return &txqueue.Elements{Base: d.Base, Tried: d.Tried, Local: d.editor.Structure()}
}
