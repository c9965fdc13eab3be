package grid

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/spacegrid/spacegrid/grid/internal/constraint"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

// CheckConstraints checks the unique constraints and foreign keys for the writes so far. The commit does that by itself, as
// SQL does for deferred constraints. Call it to handle a violation inside the transaction, which may then go on.
//
// A violation matches [ErrDuplicate] or [ErrForeignKey]. A write that breaks any other constraint fails at once.
func (tx *Tx) CheckConstraints() error {
	if tx.source.level() < space.LevelConstraints {
		return nil
	}
	changes, err := tx.constrainedChanges()
	if err == nil && len(changes) > 0 {
		err = constraint.Check(checkedTx{tx}, changes)
	}
	if err != nil {
		return err
	}
	for _, x := range tx.order {
		if x.def != nil && (x.def.Shape == space.ShapeFields || x.table) && (x.written || x.acks()) {
			x.checked, x.mark = x.left(), private.Space.WriteMark(x.def)
		}
	}
	return nil
}

// checkLimits is Definition.CheckLimits for fields. If a constraint refuses them too, it returns that error, which has a name.
func checkLimits(def *space.Definition, key, fields []byte) error {
	err := constraint.CheckLimits(def, key, fields)
	if err != nil {
		return cmp.Or(constraint.CheckEntry(def, key, nil, private.Space.Completed(def, nil, fields)), err)
	}
	return nil
}

// checkWrite checks the constraints about one entry for a write that replaces it. It reads the entry only after a refusal,
// and only if the write may pass because of what it replaces.
func (tx *Tx) checkWrite(def *space.Definition, key, fields []byte) error {
	refusal := constraint.CheckEntry(def, key, nil, fields)
	if refusal == nil || !constraint.DependsOnBefore(def) {
		return refusal
	}
	before, err := tx.read(def.Name, key, false)
	switch {
	case errors.Is(err, ErrNotFound):
		return refusal
	case err != nil:
		return err
	}
	return constraint.CheckEntry(def, key, before.Value, fields)
}

// thenCheck returns the error of a transaction's function or, if there is none, that of its constraints.
func (tx *Tx) thenCheck(err error) error {
	if err != nil || tx.broken != nil || tx.conflict != nil {
		return err
	}
	if err := tx.sealJobs(); err != nil {
		return err
	}
	if err := tx.CheckConstraints(); err != nil {
		return err
	}
	return tx.requireVerdict()
}

// constrainedChanges returns the writes to spaces with constraints that span entries. It reads what those have replaced.
func (tx *Tx) constrainedChanges() (changes []constraint.Change, _ error) {
	for _, x := range tx.order {
		if x.def == nil || !x.written && !x.acks() || !spansEntries(x.def) {
			continue
		}
		if err := tx.readReplaced(x); err != nil {
			return nil, err
		}
		after := x.left()
		changes = append(changes, constraint.Change{
			Def: x.def, Key: x.entry.Key, Before: x.checked, After: after, Leased: after != nil && x.lease > 0 && !x.keepsLease,
		})
	}
	return changes, nil
}

// readReplaced reads the stored entry for a write that was buffered without it.
func (tx *Tx) readReplaced(x *txEntry) (err error) {
	if x.incomplete != nil {
		err = tx.completeOwnWrite(x)
	}
	if err == nil && !x.looked {
		err = tx.source.fetch(x, false)
	}
	return err
}

func spansEntries(def *space.Definition) bool {
	for i := range def.Constraints {
		if private.Space.SpansEntries(&def.Constraints[i]) {
			return !def.Source.ReadOnly
		}
	}
	return false
}

// left returns the fields that the commit leaves under the entry's key, visible or delayed, or nil.
func (x *txEntry) left() []byte {
	if x.job != nil && x.job.waiting != nil && x.job.waiting.Kind == Fields {
		return x.job.waiting.Value
	}
	return x.fields()
}

// actOnChildren carries out the actions of the foreign keys that refer to an entry which the transaction has removed. As in
// SQL that is not deferred, so its later reads see the result.
func (tx *Tx) actOnChildren(def *space.Definition, removed []byte) error {
	for i := range def.Constraints {
		rule := &def.Constraints[i]
		if rule.Kind != space.Referenced || rule.OnDelete == space.NoAction {
			continue
		}
		child, found, err := constraint.Children(checkedTx{tx}, rule, removed)
		for j := 0; j < len(found) && err == nil; j++ {
			if rule.OnDelete == space.Cascade {
				_, err = tx.Delete(child.Name, found[j].Key)
			} else {
				err = tx.setNull(child, found[j].Key, rule.ParentFields)
			}
		}
		if err != nil {
			return tx.actionFailed(def, rule, err)
		}
	}
	return nil
}

func (tx *Tx) setNull(def *space.Definition, key []byte, fields []string) error {
	op := space.Op{Code: space.OpChange, Space: def.ID, Key: key, Kind: Fields}
	for _, name := range fields {
		op.Mutations = append(op.Mutations, space.Mutation{Code: space.MutSet, Field: name, Arg: msgp.AppendNil(nil)})
	}
	_, err := tx.mutate(def, &op, 0, false)
	return err
}

// checkedTx is a transaction as package constraint uses it.
type checkedTx struct{ *Tx }

func (tx checkedTx) Definition(name string) (*space.Definition, error) {
	return tx.source.definition(name)
}

func (tx checkedTx) Read(def *space.Definition, key []byte) (constraint.Entry, error) {
	if e, found := tx.readLocal(def.Name, key); found {
		return constraint.Entry{Key: e.Key, Fields: e.Value}, nil
	}
	key = private.Space.StoredKey(def, key)
	if _, err := tx.read(def.Name, key, false); err != nil && !errors.Is(err, ErrNotFound) {
		return constraint.Entry{}, err
	}
	x := tx.lookup(txnKey{def.ID, string(key)})
	if x.present || x.written || x.acks() || def.Source.ReadOnly { // nothing claims the entries of such a space
		return constraint.Entry{Key: key, Fields: x.left(), Leased: x.entry.Deadline != space.Never}, nil
	}
	jobs, err := tx.source.jobs()
	if err != nil {
		return constraint.Entry{}, err
	}
	found, err := jobs.findHidden(x)
	switch {
	case err != nil || !found.Exists:
		return constraint.Entry{}, err
	case found.State == space.JobReady: // it has come since the read
		return constraint.Entry{}, tx.markConflict()
	}
	return constraint.Entry{Key: key, Fields: found.Entry.Value, Hidden: true}, nil
}

func (tx checkedTx) Search(def *space.Definition, condition []byte, one bool) ([]constraint.Entry, error) {
	if s, local := tx.source.(*groupSource); local && s.confined() {
		return nil, fmt.Errorf("%w: a constraint searches all partitions of space %q", ErrCrossPartition, def.Name)
	}
	partial := tx.partial
	tx.partial = nil
	q := txQuery{def: def, space: def.ID, condition: condition, hidden: true}
	tx.examineSearch(&q, "")
	found, err := tx.source.search(def, q, one)
	tx.partial = partial
	entries := make([]constraint.Entry, len(found))
	for i := range found {
		entries[i] = constraint.Entry{Key: found[i].Key, Fields: found[i].Value, Leased: found[i].Deadline != space.Never}
	}
	return entries, err
}

func (tx checkedTx) Holder(reservation []byte) ([]byte, error) {
	e, err := tx.read(private.ReservationSpace, reservation, false)
	switch {
	case errors.Is(err, ErrNoSpace): // a partition gets that space a moment after the constraint
		return nil, tx.markConflict()
	case errors.Is(err, ErrNotFound):
		return nil, nil
	}
	return e.Value, err
}

func (tx checkedTx) Reserve(reservation, holder []byte) error {
	if holder == nil {
		_, err := tx.Delete(private.ReservationSpace, reservation)
		return err
	}
	return tx.Write(private.ReservationSpace, Entry{Key: reservation, Value: holder})
}

func isViolation(err error) bool {
	_, is := errors.AsType[*ConstraintError](err)
	return is
}
