package constraint

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/compositekey"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

// checkParent requires the entry to which a written child refers.
func (c *checker) checkParent(rule *space.Constraint, change *Change) error {
	values, changed := changedValues(change.After, change.Before, rule.Fields)
	if !changed {
		return nil
	}
	parent, err := c.tx.Definition(rule.Parent)
	if errors.Is(err, space.ErrNoSpace) {
		return private.Space.Because(violation(change.Def.Name, rule), "entry %.128q refers to space %q, which does not exist", change.Key, rule.Parent)
	}
	if err != nil {
		return fmt.Errorf("grid: check %s: %w", violation(change.Def.Name, rule).Error(), err)
	}
	fields := ParentFields(parent, change.Def, rule)
	if fields == nil {
		return nil
	}
	found, err := c.findParent(parent, fields, values)
	switch {
	case err != nil:
		return err
	case found.Fields == nil && private.Space.NewRowsOnly(&parent.Source):
		return private.Space.Because(violation(change.Def.Name, rule),
			"entry %.128q refers to a row that space %q does not have in memory; that space keeps only new rows, so refer to an older one by SQL", change.Key, parent.Name)
	case found.Fields == nil:
		return private.Space.Because(violation(change.Def.Name, rule), "entry %.128q refers to no entry of space %q", change.Key, parent.Name)
	case found.Hidden:
		return &space.Error{
			Code: space.CodeClaimed, Detail: fmt.Sprintf("entry %.128q refers to an entry of space %q that is claimed or delayed", change.Key, parent.Name),
			Hint: "nothing was written; write it after the claim, or in the transaction that acknowledges and rewrites that entry",
		}
	case Vanishes(parent, found.Leased):
		return private.Space.Because(violation(change.Def.Name, rule),
			"entry %.128q refers to an entry of space %q that has a lease from before the constraint, and could vanish; write that one again without a lease", change.Key, parent.Name)
	}
	return nil
}

// Vanishes reports whether an entry is no parent because of its lease. The row of a table stays when that ends.
func Vanishes(parent *space.Definition, leased bool) bool { return leased && parent.Source.Number == 0 }

// ParentFields returns the fields of parent to which a foreign key of child refers. It is nil for one that is left to the database.
func ParentFields(parent, child *space.Definition, rule *space.Constraint) []string {
	for i := range parent.Constraints {
		if r := &parent.Constraints[i]; r.Kind == space.Referenced && r.Parent == child.Name && r.Name == rule.Name {
			return r.Fields
		}
	}
	switch {
	case child.Source.Number != 0:
		return nil
	case len(rule.ParentFields) > 0: // the parent's definition is a moment older than the child's
		return rule.ParentFields
	}
	return private.Space.ReferredKey(parent, rule.Fields)
}

// ParentKey returns the key of the entry to which a child's fields refer, or nil if that is found by a unique constraint.
// refers is false if the child has a null there.
func ParentKey(parent *space.Definition, parentFields []string, rule *space.Constraint, child []byte) (key []byte, refers bool) {
	values, complete := valuesOf(child, rule.Fields)
	if !complete || !byKey(parent, parentFields) {
		return nil, complete
	}
	return keyOf(parent, parentFields, values), true
}

// IsParent reports whether an entry has the values to which a child refers.
func IsParent(parent *space.Definition, parentFields []string, rule *space.Constraint, child, fields []byte) bool {
	values, _ := valuesOf(child, rule.Fields)
	return hasValues(parent, fields, parentFields, values)
}

func byKey(parent *space.Definition, fields []string) bool {
	return parent.Routing == "" && slices.Equal(fields, private.Space.KeyNames(parent)) || private.Space.UniqueOn(parent, fields) == nil
}

// keyOf returns the key that values spell, or nil if no entry can have it.
func keyOf(def *space.Definition, fields []string, values [][]byte) []byte {
	parts := make([][]byte, len(values))
	for i, v := range values {
		part, ok := compositekey.Part(v)
		if !ok {
			if part, ok = compositekey.Part(normalized(def, fields[i], v)); !ok {
				return nil
			}
		}
		parts[i] = part
	}
	if key := joinKey(def, fields, parts); len(key) > 0 && len(key) <= space.MaxKeyBytes {
		return key
	}
	return nil
}

// joinKey returns the key that has a part for each of the fields that identify an entry.
func joinKey(def *space.Definition, fields []string, parts [][]byte) []byte {
	at := slices.Index(fields, def.Routing)
	if at < 0 {
		return compositekey.Join(parts)
	}
	routing := parts[at]
	if !slices.Contains(private.Space.KeyNames(def), def.Routing) {
		parts = slices.Delete(parts, at, at+1)
	}
	return private.Space.RoutedKey(def, routing, compositekey.Join(parts))
}

// hasValues compares values, and not only keys: the removal of a parent with the number 5 would not find a child with the text "5".
func hasValues(def *space.Definition, fields []byte, names []string, want [][]byte) bool {
	values, complete := valuesOf(fields, names)
	for i := range values {
		complete = complete && bytes.Equal(normalized(def, names[i], values[i]), normalized(def, names[i], want[i]))
	}
	return complete
}

// findParent returns the entry that has the given values in the fields of its key, or of a unique constraint.
func (c *checker) findParent(parent *space.Definition, fields []string, values [][]byte) (Entry, error) {
	if byKey(parent, fields) {
		key := keyOf(parent, fields, values)
		if key == nil {
			return Entry{}, nil
		}
		e, err := c.tx.Read(parent, key)
		if err != nil || !hasValues(parent, e.Fields, fields, values) {
			return Entry{}, err
		}
		return e, nil
	}
	u, ordered := private.Space.UniqueOn(parent, fields), make([][]byte, len(values))
	for i, name := range u.Fields {
		ordered[i] = values[slices.Index(fields, name)]
	}
	if e, found := c.localParent(parent, u, ordered); found {
		return e, nil
	}
	e, err := c.holder(parent, u, reservationOf(parent, u, ordered), nil)
	if err != nil || e.Fields != nil || u.Verified && parent.Source.Number == 0 {
		return e, err
	}
	return c.searchHolder(parent, u, ordered, nil) // a row from the database gets its reservation later, or never
}

// checkChildren refuses a change of a parent that leaves a child without one.
func (c *checker) checkChildren(rule *space.Constraint, change *Change) error {
	if change.Leased {
		return private.Space.Because(violation("", rule), "entry %.128q of space %q cannot have a lease, because others may refer to it", change.Key, change.Def.Name)
	}
	values, changed := changedValues(change.Before, change.After, rule.Fields)
	if !changed {
		return nil
	}
	_, children, err := childrenOf(c.tx, rule, values, true)
	if err != nil || len(children) == 0 {
		return err
	}
	if successor, err := c.findParent(change.Def, rule.Fields, values); err != nil || successor.Fields != nil && !Vanishes(change.Def, successor.Leased) {
		return err
	}
	return private.Space.Because(violation("", rule), "its entries still refer to entry %.128q of space %q", change.Key, change.Def.Name)
}

// Children returns the entries that refer to a parent's fields by a Referenced constraint, and their space.
func Children(tx Txn, rule *space.Constraint, parent []byte) (*space.Definition, []Entry, error) {
	values, complete := valuesOf(parent, rule.Fields)
	if !complete {
		return nil, nil, nil
	}
	return childrenOf(tx, rule, values, false)
}

func childrenOf(tx Txn, rule *space.Constraint, values [][]byte, one bool) (*space.Definition, []Entry, error) {
	child, err := tx.Definition(rule.Parent)
	if err != nil {
		return nil, nil, fmt.Errorf("grid: check %s: %w", violation("", rule).Error(), err)
	}
	condition, err := having(child, nil, rule.ParentFields, values)
	if err != nil {
		return nil, nil, err
	}
	found, err := tx.Search(child, condition, one)
	return child, found, err
}

// changedValues returns the named values of fields, and whether none is null and other lacks them. Either map may be nil.
func changedValues(fields, other []byte, names []string) (values [][]byte, changed bool) {
	values, complete := valuesOf(fields, names)
	if !complete || other == nil {
		return values, complete
	}
	others, _ := valuesOf(other, names)
	return values, !slices.EqualFunc(values, others, bytes.Equal)
}
