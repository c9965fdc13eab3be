package grid

import (
	"cmp"
	"errors"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/constraint"
	"github.com/spacegrid/spacegrid/grid/internal/typed"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/declared"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

// Change changes the entry under a key as [Grid.Change] does, and returns its new value. Other
// fields and the lease are preserved. It counts as a read and a write. After an error the entry is
// unchanged, and the transaction may continue. [IfVersion] is ErrInvalid, because a transaction
// validates versions itself.
func (tx *Tx) Change(spaceName string, key []byte, parts ...ChangePart) (Entry, error) {
	e, err := tx.change(spaceName, key, typed.UntypedKeyField, parts)
	return typed.Detach(e), err
}

// change implements Change. field converts the key to the value of the key field.
func (tx *Tx) change(spaceName string, key any, field func(key any) (any, error), parts []ChangePart) (Entry, error) {
	def, err := tx.source.definition(spaceName)
	if err != nil {
		return Entry{}, err
	}
	parts, lease, renews := typed.CutRenewal(parts)
	op, err := typed.KeyedChangeOp(def, key, field, parts)
	if err == nil {
		err = declared.Conform(def, &op)
	}
	if err != nil {
		return Entry{}, err
	}
	if op.Match != 0 {
		return Entry{}, &space.Error{Code: space.CodeInvalid, Detail: "IfVersion in a transaction", Hint: "leave it out, or use If"}
	}
	e, err := tx.mutate(def, &op, lease, renews)
	return e, tx.failedAt(def.Name, op.Key, err)
}

// mutate applies an OpChange. The entry gets the given lease if renews is set.
func (tx *Tx) mutate(def *space.Definition, op *space.Op, lease time.Duration, renews bool) (Entry, error) {
	op.Key = private.Space.StoredKey(def, op.Key)
	e, err := tx.read(def.Name, op.Key, false)
	creates := errors.Is(err, ErrNotFound) && op.Flags&space.FlagCreate != 0 && op.Predicate == nil
	switch {
	case creates:
		e = Entry{Key: op.Key, Kind: Fields, Lease: op.Lease}
	case err != nil:
		return Entry{}, err
	case !space.MatchesBoth(nil, op.Predicate, e.Kind, e.Value):
		return Entry{}, ErrUnmet
	}
	x := tx.lookup(txnKey{def.ID, string(op.Key)})
	if def, err = tx.withCurrentDefaults(def, func() bool { return x.mutationsNeedDefaults(def, op.Mutations) }); err != nil {
		return Entry{}, err
	}
	before := e.Value
	if e.Value, err = private.Space.Mutate(def, op.Key, e.Kind, e.Value, op.Mutations); err != nil {
		return Entry{}, declared.Explain(op, err)
	}
	if err := cmp.Or(constraint.CheckEntry(def, op.Key, before, e.Value), def.CheckLimits(op.Key, e.Kind, e.Value)); err != nil {
		return Entry{}, err
	}
	switch {
	case renews:
		x.lease, x.keepsLease, e.Deadline = lease, false, space.Never
	case creates:
		x.lease, x.keepsLease = op.Lease, false
	default:
		x.lease, x.keepsLease = tx.leaseKept(x)
	}
	tx.put(x, Entry{Key: e.Key, Value: e.Value, Kind: e.Kind, Deadline: e.Deadline})
	return x.entry, tx.source.checkLimits()
}

// leaseKept returns the values of x.lease and x.keepsLease that leave the lease of a present entry as it is.
func (tx *Tx) leaseKept(x *txEntry) (lease time.Duration, keeps bool) {
	if x.written {
		return x.lease, x.keepsLease
	}
	return tx.source.keptLease(x), true
}

// Ack acknowledges a claim as part of the transaction: its entry is removed if and only if the
// transaction commits. If the claim has ended, the commit fails with ErrFenced. Writing the entry's
// key in the same transaction replaces it with a new value, with its attempts reset. In a
// transaction over several partitions, Ack needs a grid at level 3; below that, the commit is
// ErrInvalid.
func (tx *Tx) Ack(c *Claim) error {
	if c.Token == (Token{}) {
		return &space.Error{Code: space.CodeInvalid, Detail: "a claim without a token", Hint: "give the claim as it was granted"}
	}
	x, err := tx.touch(c.Space, c.Entry.Key)
	if err != nil {
		return err
	}
	if x.checked == nil && c.Entry.Kind == Fields {
		x.checked, x.before = c.Entry.Value, c.Entry.Value
	}
	if x.checked == nil && private.Space.NeedsTransaction(x.def, &space.Op{Code: space.OpAck}) {
		return &space.Error{Code: space.CodeInvalid, Detail: "a claim without its entry, to which others may refer", Hint: "give the claim as it was granted"}
	}
	x.token, x.looked, x.stored, x.version = c.Token, true, false, 0
	x.present = x.present && x.written
	return nil
}
