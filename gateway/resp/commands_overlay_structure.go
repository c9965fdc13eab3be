package resp

import (
	"errors"
	"slices"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
	"github.com/spacegrid/spacegrid/internal/entry/declared"
	"github.com/spacegrid/spacegrid/internal/entry/structop"
)

// An overlay does not copy the elements of a structure. It passes operations on them straight to a transaction of
// the grid. The private partition holds the structure's entry as bytes, so that commands on keys and leases work on it
// as on any other, and entryCopy.structure has its real kind.

// executeAny is apply for an operation that may be for a structure, or meet one. c is nil before a blind write.
func (ov *txnOverlay) executeAny(c *entryCopy, op space.Op) (r space.Result, err error) {
	switch kind := c.structureKind(); {
	case op.Code == space.OpStructure:
		return ov.onStructure(c, op)
	case op.Code == space.OpChange && op.Kind == space.KindFields && kind == space.KindMap:
		return ov.changeMap(c, &op)
	case op.Code == space.OpChange && op.Limit > 0 && kind == 0:
		return ov.changeHash(c, op)
	case kind == 0:
		r = ov.apply(op)
	case op.Code == space.OpChange && op.Kind == space.KindBytes: // as a partition refuses it
		r.Code = space.CodeInvalid
	case op.Code == space.OpChange, op.Flags&space.FlagReturn != 0:
		r.Code = space.CodeWrongKind
	default:
		r = ov.apply(op)
		for i := range r.Entries {
			r.Entries[i].Kind = kind
		}
		if r.Code == space.OK && (op.Code == space.OpWrite || op.Code == space.OpTake) {
			c.structure = 0
		}
	}
	return r, r.Code.Err()
}

func (c *entryCopy) structureKind() space.Kind {
	if c == nil {
		return 0
	}
	return c.structure
}

// onStructure runs an OpStructure.
func (ov *txnOverlay) onStructure(c *entryCopy, op space.Op) (space.Result, error) {
	// A read of a small hash or of an absent key needs only the copy.
	if c.structure == 0 && structure.IsRead(op.Value) {
		r := ov.apply(op)
		return r, r.Code.Err()
	}
	if c.structure == 0 {
		if ov.failed = ov.passOn(c); ov.failed != nil {
			return space.Result{}, ov.failed
		}
	}
	r, err := ov.tx.Do(c.name, op)
	if err != nil {
		return ov.refusal(err)
	}
	if !structure.IsRead(op.Value) {
		ov.failed = ov.mirror(c)
	}
	return r, ov.failed
}

// refusal returns the outcome of an operation that a transaction has refused. Other errors fail the overlay.
func (ov *txnOverlay) refusal(err error) (space.Result, error) {
	refusals := []space.Code{space.CodeNotFound, space.CodeExists, space.CodeWrongKind, space.CodeInvalid, space.CodeRange, space.CodeUnmet}
	if e, ok := errors.AsType[*space.Error](err); ok && slices.Contains(refusals, e.Code) {
		return space.Result{Code: e.Code}, err
	}
	ov.failed = err
	return space.Result{}, err
}

// mirror makes the private partition show the entry that the transaction has after a write to a structure.
func (ov *txnOverlay) mirror(c *entryCopy) error {
	e, err := ov.tx.Read(c.name, c.key)
	switch {
	case isNotFound(err):
		ov.apply(space.Op{Code: space.OpTake, Space: c.space, Key: c.key})
		c.structure, c.exists, c.version = 0, false, 0
		return nil
	case err != nil || !e.Kind.IsStructure():
		return err
	}
	_, code := ov.scratch.Get(c.space, c.key)
	if r := ov.apply(space.Op{Code: space.OpWrite, Space: c.space, Key: c.key, Value: e.Value, Flags: space.FlagKeepLease}); r.Code != space.OK {
		return r.Code.Err()
	}
	if c.structure, c.exists = e.Kind, true; code != space.OK {
		held, _ := ov.scratch.Get(c.space, c.key)
		c.end, c.found.Deadline = held.Deadline, space.Never
	}
	return nil
}

// passOnLease is write for a structure, whose elements the transaction has already.
func (ov *txnOverlay) passOnLease(c *entryCopy, e *space.Entry) error {
	if e.Deadline == c.end {
		return nil
	}
	op := space.Op{Code: space.OpRenew, Key: c.key, Lease: space.Forever}
	if e.Deadline != space.Never {
		op.Lease = max(e.Deadline.Sub(overlayClock), 1)
	}
	_, err := ov.tx.Do(c.name, op)
	return err
}

// changeHash runs the OpChange of a hash that is absent or an entry of fields. It decides by itself whether that
// becomes a map, since the private partition must not hold one.
func (ov *txnOverlay) changeHash(c *entryCopy, op space.Op) (space.Result, error) {
	limit := op.Limit
	op.Limit = 0
	old, code := ov.scratch.Get(c.space, c.key)
	if engine.Router(ov.cs.commands.grid).State().Level >= space.LevelStructures && ov.defs[c.space].CheckStructures() == nil &&
		(code == space.OK && old.Kind == space.KindFields || code != space.OK && op.Flags&space.FlagCreate != 0) {
		changed, err := space.Mutate(space.KindFields, old.Value, op.Mutations)
		if errors.Is(err, space.ErrTooLarge) || err == nil && structure.Outgrown(changed, limit) {
			return ov.changeMap(c, &op)
		}
	}
	r := ov.apply(op)
	if e, code := ov.scratch.Get(c.space, c.key); code == space.OK && isEmptyHash(&e) {
		ov.apply(space.Op{Code: space.OpTake, Space: c.space, Key: c.key})
	}
	return r, declared.Explain(&op, r.Code.Err())
}

// changeMap runs an OpChange on a map as a partition does: on a copy of the fields that it names.
func (ov *txnOverlay) changeMap(c *entryCopy, op *space.Op) (space.Result, error) {
	do := func(req structure.Request) (structure.Result, error) {
		r, err := ov.onStructure(c, space.Op{Code: space.OpStructure, Space: c.space, Key: c.key, Value: structure.Encode(nil, req)})
		if err != nil {
			return structure.Result{}, err
		}
		return structop.Result(req, &r)
	}
	get := &structure.Get{Kind: structure.Map}
	for i := range op.Mutations {
		get.IDs = append(get.IDs, []byte(op.Mutations[i].Field))
	}
	found, err := do(get)
	if err != nil {
		return ov.refusal(err)
	}
	before := structure.FieldsOf(get, &found)
	after, err := space.Mutate(space.KindFields, before, op.Mutations)
	if err != nil {
		return ov.refusal(err)
	}
	r := space.Result{Entries: []space.Entry{{Key: c.key, Kind: space.KindFields, Value: after}}}
	for _, req := range structure.Difference(before, after) {
		done, err := do(req)
		if err != nil {
			return ov.refusal(err)
		}
		r.Count += done.Count
	}
	return r, nil
}
