package space

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/spacegrid/spacegrid/internal/encoding/sqlrule"
)

// The numbered fields of a definition that have its Constraints and its KeyFields.
const (
	fieldConstraints = 50
	fieldKeyFields   = 51
)

// Limits of constraints. They share MaxWideBytes with the other numbered fields of their space.
const (
	MaxConstraints      = 128 // of one space below level 25, with the foreign keys that refer to it
	MaxConstraintFields = 32  // of one constraint, and of one key
)

// ConstraintKind says what a [Constraint] demands.
type ConstraintKind uint8

// The kinds of constraints. Each means what it does in SQL. An absent field counts as null.
const (
	Unique     ConstraintKind = iota + 1 // no two entries have equal values in Fields
	ForeignKey                           // an entry of Parent has the values of Fields, unless one of them is null
	Check                                // Condition is not false
	NotNull                              // the one field is not null
	MaxLength                            // the text of the one field has at most Length characters
	// Referenced is the other side of a ForeignKey, which the grid keeps in the definition of its Parent.
	// Its Fields are those of this space, and its Parent and ParentFields name the space that refers to them.
	Referenced
	// Exclusion is an exclusion constraint of a table. Only the database checks it, so only a ConstraintError has this kind.
	Exclusion
)

var constraintWords = [...]string{
	Unique: "unique", ForeignKey: "foreign-key", Check: "check", NotNull: "not-null", MaxLength: "max-length", Referenced: "referenced",
	Exclusion: "exclusion",
}

// String returns the word used in listings and in JSON.
func (k ConstraintKind) String() string {
	if k >= Unique && k <= Exclusion {
		return constraintWords[k]
	}
	return fmt.Sprintf("constraint(%d)", uint8(k))
}

// DeleteAction says what the removal of an entry does to those whose ForeignKey refers to it.
type DeleteAction uint8

// The actions of a foreign key.
const (
	NoAction DeleteAction = iota // the removal is refused if such an entry is left at the commit
	Cascade                      // they are deleted
	SetNull                      // their Fields become null
)

// String returns the word used in listings and in JSON.
func (a DeleteAction) String() string {
	switch a {
	case NoAction:
		return "no-action"
	case Cascade:
		return "cascade"
	case SetNull:
		return "set-null"
	}
	return fmt.Sprintf("action(%d)", uint8(a))
}

// Constraint is a rule for the entries of a space. A write that would break it fails with a [*ConstraintError], at
// every port. It needs LevelConstraints.
type Constraint struct {
	// Name is unique among the constraints of its space, and appears in errors.
	Name string
	Kind ConstraintKind
	// Fields are names of top-level fields, not paths. A Check has none.
	Fields []string
	// Condition is in the language of filters. A Unique with one applies only to the entries that match it.
	Condition string
	// NullsEqual makes a Unique take null for a value. By default an entry with a null in Fields collides with none.
	NullsEqual bool
	// Length is the limit of a MaxLength.
	Length int
	// Parent names the space to which a ForeignKey refers. ParentFields are its key fields in their order, which is
	// the default, or the Fields of one of its Unique constraints that has no Condition. From level 25 on, the key of a
	// space with a routing field counts too: that field, followed by the key fields.
	Parent       string
	ParentFields []string
	OnDelete     DeleteAction
	// The grid sets the rest. Verified says that the entries that are older than the constraint meet it, and Violation
	// names one that does not. Writes are checked either way.
	Verified  bool
	Violation string

	number uint64 // higher for a later constraint of the space
}

// sameRule reports whether two constraints are equal in all that a user gives.
func (c *Constraint) sameRule(other *Constraint) bool {
	return bytes.Equal(c.appendRule(nil), other.appendRule(nil))
}

// spansEntries reports whether the constraint is about several entries, so that only a transaction can check it.
func (c *Constraint) spansEntries() bool {
	return c.Kind == Unique || c.Kind == ForeignKey || c.Kind == Referenced
}

// keyNames returns the fields that spell the key of an entry, or nil if the space has none. Do not modify the result.
func (d *Definition) keyNames() []string {
	if d.Key != "" {
		return []string{d.Key}
	}
	return d.KeyFields
}

// uniqueOn returns the Unique constraint without a condition that has the given fields in any order, or nil.
func (d *Definition) uniqueOn(fields []string) *Constraint {
	for i := range d.Constraints {
		c := &d.Constraints[i]
		if c.Kind == Unique && c.Condition == "" && len(c.Fields) == len(fields) &&
			!slices.ContainsFunc(fields, func(name string) bool { return !slices.Contains(c.Fields, name) }) {
			return c
		}
	}
	return nil
}

// constraintProblem says what is wrong with the constraints or key fields of d, or returns "".
func (d *Definition) constraintProblem() string {
	switch {
	case len(d.Constraints) == 0 && len(d.KeyFields) == 0:
		return ""
	case d.Shape != ShapeFields:
		return "only a space of fields has constraints or key fields"
	case len(d.KeyFields) > 0 && (d.Key != "" || len(d.KeyFields) < 2 || !namesOK(d.KeyFields)):
		return fmt.Sprintf("a key of several fields has 2 to %d different ones, and excludes a key field", MaxConstraintFields)
	}
	named := make(map[string]bool, len(d.Constraints))
	for i := range d.Constraints {
		c := &d.Constraints[i]
		if problem := c.problem(); problem != "" {
			return fmt.Sprintf("constraint %q: %s", c.Name, problem)
		}
		if c.Kind == Referenced {
			continue
		}
		if named[c.Name] {
			return fmt.Sprintf("two constraints are named %q", c.Name)
		}
		named[c.Name] = true
	}
	return ""
}

func (c *Constraint) problem() string {
	refers := c.Kind == ForeignKey || c.Kind == Referenced
	switch {
	case c.Name == "" || len(c.Name) > MaxNameBytes:
		return fmt.Sprintf("a name has 1 to %d bytes", MaxNameBytes)
	case c.Kind < Unique || c.Kind > Referenced || c.OnDelete > SetNull:
		return "its kind or action is unknown"
	case (c.Kind == Check) != (len(c.Fields) == 0) || !namesOK(c.Fields) || !namesOK(c.ParentFields):
		return fmt.Sprintf("a check has no fields, and any other constraint 1 to %d different ones", MaxConstraintFields)
	case (c.Kind == NotNull || c.Kind == MaxLength) && len(c.Fields) != 1:
		return "it is about one field"
	case (c.Kind == MaxLength) != (c.Length > 0) || c.Length < 0 || c.Length > MaxValueBytes:
		return fmt.Sprintf("a maximum length is 1 to %d, and no other constraint has one", MaxValueBytes)
	case refers != (c.Parent != ""), !refers && (len(c.ParentFields) > 0 || c.OnDelete != NoAction):
		return "a foreign key names its parent space, and no other constraint has one"
	case len(c.ParentFields) > 0 && len(c.ParentFields) != len(c.Fields):
		return "it has as many fields as it refers to"
	case c.NullsEqual && c.Kind != Unique:
		return "only a unique constraint takes nulls as equal"
	case c.Condition != "" && c.Kind != Check && c.Kind != Unique:
		return "only a check or a unique constraint has a condition"
	}
	return ""
}

// validateConditions is the rest of Validate after validateSettings.
func (d *Definition) validateConditions() error {
	for i := range d.Constraints {
		c := &d.Constraints[i]
		if err := d.validateCondition(c); err != nil {
			return &Error{Code: CodeInvalid, Detail: fmt.Sprintf("space %q: constraint %q: %v", d.Name, c.Name, err)}
		}
	}
	return nil
}

func namesOK(names []string) bool {
	for i, name := range names {
		if name == "" || len(name) > MaxNameBytes || slices.Contains(names[:i], name) {
			return false
		}
	}
	return len(names) <= MaxConstraintFields
}

func cloneConstraints(list []Constraint) []Constraint {
	if len(list) == 0 {
		return nil
	}
	list = slices.Clone(list)
	for i := range list {
		list[i].Fields, list[i].ParentFields = slices.Clone(list[i].Fields), slices.Clone(list[i].ParentFields)
	}
	return list
}

// appendConstraints appends the numbered fields for the constraints and key fields of d, if it has any.
func (d *Definition) appendConstraints(dst []byte) []byte {
	if len(d.Constraints) > 0 {
		var b []byte
		for i := range d.Constraints {
			c := &d.Constraints[i]
			b = appendString(append(binary.AppendUvarint(c.appendRule(b), c.number), boolByte(c.Verified)), c.Violation)
		}
		dst = appendBytes(binary.AppendUvarint(dst, fieldConstraints), b)
	}
	if len(d.KeyFields) > 0 {
		dst = appendBytes(binary.AppendUvarint(dst, fieldKeyFields), appendNames(nil, d.KeyFields))
	}
	return dst
}

// appendRule appends all of c that a user gives.
func (c *Constraint) appendRule(b []byte) []byte {
	b = append(appendString(b, c.Name), byte(c.Kind), boolByte(c.NullsEqual), byte(c.OnDelete))
	b = binary.AppendVarint(appendString(appendNames(b, c.Fields), c.Condition), int64(c.Length))
	return appendNames(appendString(b, c.Parent), c.ParentFields)
}

func appendNames(b []byte, names []string) []byte {
	b = binary.AppendUvarint(b, uint64(len(names)))
	for _, name := range names {
		b = appendString(b, name)
	}
	return b
}

func (d *decoder) constraints() (list []Constraint) {
	for len(d.b) > 0 {
		c := Constraint{Name: d.string(), Kind: ConstraintKind(d.u8()), NullsEqual: d.u8() == 1, OnDelete: DeleteAction(d.u8())}
		c.Fields, c.Condition, c.Length = d.names(), d.string(), int(d.varint())
		c.Parent, c.ParentFields = d.string(), d.names()
		c.number, c.Verified, c.Violation = d.uvarint(), d.u8() == 1, d.string()
		list = append(list, c)
	}
	return list
}

func (d *decoder) names() (names []string) {
	for range d.count(MaxConstraintFields, 1) {
		names = append(names, d.string())
	}
	return names
}

// checkConstraint reports a constraint that could never refuse anything, because the space declares its fields and
// it names another, or compares one with a value of another type. The error is an *Error.
func (d *Definition) checkConstraint(c *Constraint) error {
	for _, name := range c.Fields {
		if _, known := d.typeAt(quotedStep(name)); !known && d.ListsFields() && !slices.Contains(d.KeyFields, name) {
			return d.refuseFilter(fmt.Sprintf("field %s is not declared", name))
		}
	}
	_, filter, err := sqlrule.CutUniqueKey(c.Condition, len(c.Fields))
	if filter == "" {
		return err
	}
	holds, err := d.parseCondition(filter)
	if err != nil {
		return err
	}
	return d.CheckFilter(nil, holds.Append(nil))
}
