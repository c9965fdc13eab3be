package constraint

import (
	"bytes"
	"maps"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

// Txn is a transaction as a check uses it. Its reads and searches see its own writes.
//
//nolint:interfacebloat // a transaction and its reservations
type Txn interface {
	// Definition returns the definition of a space, which is not modified.
	Definition(name string) (*space.Definition, error)
	// Read returns the entry under a key, also if a claim or a delay hides it. Its Fields are nil if there is none.
	Read(def *space.Definition, key []byte) (Entry, error)
	// Search returns the matches of a condition. If one is set, it may stop at the first. The commit fails if a hidden entry matches.
	Search(def *space.Definition, condition []byte, one bool) ([]Entry, error)
	// Holder returns the key that a reservation names, or nil.
	Holder(reservation []byte) ([]byte, error)
	// Reserve writes a reservation, or deletes it if holder is nil.
	Reserve(reservation, holder []byte) error
}

// Entry is an entry of fields.
type Entry struct {
	Key, Fields []byte
	Hidden      bool
	Leased      bool // it has a lease that ends
}

// Change is what a transaction has done to one entry since the constraints last held.
type Change struct {
	Def           *space.Definition
	Key           []byte
	Before, After []byte // nil: no entry
	Leased        bool   // the write asks for a lease that ends
}

// checker is one check of a transaction. It writes its reservations only once everything has passed, so a caller may
// handle a violation and go on.
type checker struct {
	tx       Txn
	reserved map[string][]byte
}

// Check returns the first violation that the changes leave, as a *space.Error in which errors.As finds a
// *space.ConstraintError, or an error of tx. If there is none, it has reserved their new unique values.
func Check(tx Txn, changes []Change) error {
	for i := range changes {
		if def := changes[i].Def; slices.ContainsFunc(def.Constraints, isPartial) && conditionsOf(def).unreadable != nil {
			return conditionsOf(def).unreadable
		}
	}
	c := checker{tx: tx}
	// Unique constraints come first, since a foreign key may refer to a value that the transaction reserves.
	for _, kind := range []space.ConstraintKind{space.Unique, space.ForeignKey, space.Referenced} {
		for i := range changes {
			if err := c.checkAll(kind, &changes[i]); err != nil {
				return err
			}
		}
	}
	return c.writeReservations()
}

// Verify checks one constraint for an entry that is older than it, and reserves its value. The error is as of Check.
func Verify(tx Txn, def *space.Definition, rule *space.Constraint, key []byte) error {
	e, err := tx.Read(def, key)
	if err != nil || e.Fields == nil {
		return err
	}
	c, scanned := checker{tx: tx}, *rule
	scanned.Verified = true // the caller visits every entry, so two with one value meet at its reservation
	if err := c.check(&scanned, &Change{Def: def, Key: key, After: e.Fields}); err != nil {
		return err
	}
	return c.writeReservations()
}

// Seize reserves the value that an entry has now, whoever else has it. It returns the key of that other entry, or nil.
func Seize(tx Txn, def *space.Definition, u *space.Constraint, key []byte) (displaced []byte, err error) {
	reservation, other, err := rivalOf(tx, def, u, key)
	if err != nil || reservation == nil {
		return nil, err
	}
	return other, tx.Reserve(reservation, key)
}

// Inherit reserves the value that an entry has now, unless another entry holds it. It returns the key of that one, or nil.
func Inherit(tx Txn, def *space.Definition, u *space.Constraint, key []byte) (holder []byte, err error) {
	reservation, other, err := rivalOf(tx, def, u, key)
	if err != nil || reservation == nil || other != nil {
		return other, err
	}
	return nil, tx.Reserve(reservation, key)
}

// rivalOf returns the reservation of an entry's value, and the key of another entry for which that counts. Either may be nil.
func rivalOf(tx Txn, def *space.Definition, u *space.Constraint, key []byte) (reservation, other []byte, err error) {
	e, err := tx.Read(def, key)
	if reservation = Reservation(def, u, e.Fields); err != nil || reservation == nil {
		return nil, nil, err
	}
	holder, err := (&checker{tx: tx}).holder(def, u, reservation, key)
	return reservation, bytes.Clone(holder.Key), err
}

// Release deletes a reservation of a space unless it counts. def is nil for a space that has been dropped.
func Release(tx Txn, def *space.Definition, reservation []byte) error {
	holder, err := tx.Holder(reservation)
	if err != nil || holder == nil {
		return err
	}
	if def != nil {
		if e, err := tx.Read(def, holder); err != nil || Holds(def, e.Fields, reservation) {
			return err
		}
	}
	return tx.Reserve(reservation, nil)
}

// Holds reports whether an entry has the value of a reservation. fields is nil for no entry.
func Holds(def *space.Definition, fields, reservation []byte) bool {
	for i := range def.Constraints {
		if u := &def.Constraints[i]; u.Kind == space.Unique && bytes.Equal(Reservation(def, u, fields), reservation) {
			return true
		}
	}
	return false
}

func (c *checker) checkAll(kind space.ConstraintKind, change *Change) error {
	for i := range change.Def.Constraints {
		if rule := &change.Def.Constraints[i]; rule.Kind == kind {
			if err := c.check(rule, change); err != nil {
				return err
			}
		}
	}
	return nil
}

func (c *checker) check(rule *space.Constraint, change *Change) error {
	if change.Leased && change.Def.Source.Number != 0 && private.Space.SpansEntries(rule) {
		return private.Space.Because(violation(change.Def.Name, rule), "entry %.128q cannot have a lease, because its row would stay in the table when that ends", change.Key)
	}
	switch rule.Kind {
	case space.Unique:
		return c.checkUnique(rule, change)
	case space.ForeignKey:
		return c.checkParent(rule, change)
	case space.Referenced:
		return c.checkChildren(rule, change)
	default:
		return nil
	}
}

func (c *checker) checkUnique(u *space.Constraint, change *Change) error {
	def := change.Def
	reservation := Reservation(def, u, change.After)
	if reservation == nil || bytes.Equal(reservation, Reservation(def, u, change.Before)) {
		return nil
	}
	other, err := c.holder(def, u, reservation, change.Key)
	if err == nil && other.Fields == nil && !u.Verified {
		other, err = c.searchHolder(def, u, comparedValues(def, u, change.After), change.Key)
	}
	switch {
	case err != nil:
		return err
	case other.Fields != nil:
		return private.Space.Because(violation(def.Name, u), "entry %.128q has the same %s as another", change.Key, strings.Join(u.Fields, " and "))
	case c.reserved == nil:
		c.reserved = map[string][]byte{}
	}
	c.reserved[string(reservation)] = change.Key
	return nil
}

// holder returns the entry for which a reservation counts, unless that has the key except.
func (c *checker) holder(def *space.Definition, u *space.Constraint, reservation, except []byte) (e Entry, err error) {
	key, own := c.reserved[string(reservation)]
	if !own {
		key, err = c.tx.Holder(reservation)
	}
	if err != nil || key == nil || bytes.Equal(key, except) {
		return Entry{}, err
	}
	if e, err = c.tx.Read(def, key); err != nil || !bytes.Equal(Reservation(def, u, e.Fields), reservation) {
		return Entry{}, err
	}
	return e, nil
}

// searchHolder is holder for a value that may lack its reservation.
func (c *checker) searchHolder(def *space.Definition, u *space.Constraint, values [][]byte, except []byte) (Entry, error) {
	if uniqueConditionOf(def, u).key != nil {
		return c.searchKeyHolder(def, u, values, except)
	}
	condition, err := having(def, u, u.Fields, values)
	if err != nil {
		return Entry{}, err
	}
	found, err := c.tx.Search(def, condition, false)
	if i := slices.IndexFunc(found, func(e Entry) bool { return !bytes.Equal(e.Key, except) }); i >= 0 {
		return found[i], nil
	}
	return Entry{}, err
}

func (c *checker) writeReservations() error {
	for _, reservation := range slices.Sorted(maps.Keys(c.reserved)) {
		if err := c.tx.Reserve([]byte(reservation), c.reserved[reservation]); err != nil {
			return err
		}
	}
	return nil
}

// violation names a constraint of a space. The other side of a foreign key is named after that key.
func violation(spaceName string, rule *space.Constraint) *space.ConstraintError {
	if rule.Kind == space.Referenced {
		return &space.ConstraintError{Space: rule.Parent, Name: rule.Name, Kind: space.ForeignKey}
	}
	return &space.ConstraintError{Space: spaceName, Name: rule.Name, Kind: rule.Kind}
}
