package space

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/spacegrid/spacegrid/grid/space/predicate"
	"github.com/spacegrid/spacegrid/internal/encoding/sqltype"
)

// fieldSQLTypes is the numbered field of a definition that has the SQL of its fields.
const fieldSQLTypes = 53

func (f Field) sqlType() sqltype.Type { return sqltype.Type(f.SQL) }

func (f Field) hasSQLType() bool { return f.SQL != "" }

// isNumbered reports whether the field's declaration is in a numbered field of the definition.
func (f Field) isNumbered() bool { return f.isDecimal() || f.hasSQLType() }

// hasSQLTypes reports whether a field of the space has an SQL type.
func (d *Definition) hasSQLTypes() bool { return slices.ContainsFunc(d.Fields, Field.hasSQLType) }

// converts reports whether partitions convert the writes and filters of the space.
func (d *Definition) converts() bool {
	return slices.ContainsFunc(d.Fields, Field.isNumbered) || d.hasColumns()
}

// sqlTypeAt returns the SQL of the field at a path, or "".
func (d *Definition) sqlTypeAt(path string) string {
	for i := range d.Fields {
		if f := &d.Fields[i]; f.SQL != "" && f.Path == path {
			return f.SQL
		}
	}
	return ""
}

// sqlTypeProblem says what is wrong with the SQL type of a field, or returns "".
func (f Field) sqlTypeProblem() string {
	if !f.hasSQLType() {
		return ""
	}
	if err := f.sqlType().Check(); err != nil {
		return err.Error()
	}
	stored := predicate.String
	switch f.sqlType().Kind() {
	case sqltype.Time:
		stored = predicate.Time
	case sqltype.List:
		stored = predicate.List
	case sqltype.Document:
		stored = predicate.Map
	}
	switch {
	case f.Type != stored && f.Type != predicate.Any:
		return fmt.Sprintf("%s is stored as %s, not as %s", f.sqlType().Name(), stored, f.Type)
	case !isNormalPath(f.Path):
		return "its path has quotes only around names with a dot or a quote"
	}
	return ""
}

// conformSQL is conformMutation for a mutation of a field with an SQL type, or of an element in it. It returns the new
// argument, or nil.
func (f Field) conformSQL(m *Mutation, inside bool) ([]byte, error) {
	t := f.sqlType()
	if t.Kind() == sqltype.List && (inside || m.Code == MutPush || m.Code == MutInsert || m.Code == MutRemove) {
		t, inside = t.Element(), false
		if m.Code == MutPush || m.Code == MutInsert || m.Code == MutRemove {
			return t.Stored(m.Arg)
		}
	}
	extreme := m.Code == MutLowest || m.Code == MutHighest
	switch {
	case inside, m.Code == MutRemove:
		return nil, nil
	case extreme && (!t.Ordered() || t.Kind() == sqltype.Enum):
		return nil, errors.New("cannot be lowered or raised; set it under a condition instead")
	case extreme, m.Code == MutSet, m.Code == MutDefault:
		return storedSQL(t, m.Arg)
	case t.Converts():
		return nil, errors.New("does not take this change; set it instead")
	}
	return nil, nil
}

func storedSQL(t sqltype.Type, v []byte) ([]byte, error) {
	stored, err := t.Stored(v)
	if err != nil {
		return nil, fmt.Errorf("cannot hold %s: %w", spell(v), err)
	}
	return stored, nil
}

// refuseSQL returns the error of a write that a field's SQL type does not allow. The labels of an enum count as a
// check constraint, which has the name of the field.
func (d *Definition) refuseSQL(key []byte, f Field, why error) error {
	reason := fmt.Sprintf("field %s is declared as %s and %v", f.Path, f.sqlType().Name(), why)
	if len(key) > 0 {
		reason = fmt.Sprintf("entry %q: %s", key, reason)
	}
	if errors.Is(why, sqltype.ErrNoLabel) {
		return (&ConstraintError{Space: d.Name, Name: f.Path, Kind: Check}).because("%s", reason)
	}
	return &Error{Code: CodeInvalid, Detail: fmt.Sprintf("space %q: %s", d.Name, reason), Hint: constraintHint, unfit: true}
}

// Earlier releases see only the stored type of a field, and no field at all unless the space lists its fields. The
// numbered field says whether it does. Then it has the position and the SQL type of each such field, and in a space
// that lists none also its path and stored type.

// appendSQLTypes appends the numbered field for SQL types, if there are any.
func (d *Definition) appendSQLTypes(dst []byte) []byte {
	if !d.hasSQLTypes() {
		return dst
	}
	listed := d.ListsFields()
	b := []byte{boolByte(listed)}
	for i, f := range d.Fields {
		if !f.hasSQLType() {
			continue
		}
		if b = appendString(binary.AppendUvarint(b, uint64(i)), f.SQL); !listed {
			b = append(appendString(b, f.Path), byte(f.Type))
		}
	}
	return appendBytes(binary.AppendUvarint(dst, fieldSQLTypes), b)
}

// readSQLTypes reads what appendSQLTypes wrote, after the listed fields and the decimals have been read.
func readSQLTypes(d *Definition, from *decoder) {
	for listed := from.u8() == 1; len(from.b) > 0; {
		at, sql := from.uvarint(), from.string()
		if !listed && at <= uint64(len(d.Fields)) && len(d.Fields) < MaxWideFields {
			d.Fields = slices.Insert(d.Fields, int(at), Field{Path: from.string(), Type: predicate.Type(from.u8())})
		}
		if at >= uint64(len(d.Fields)) || d.Fields[at].isNumbered() || sqltype.Type(sql).Check() != nil {
			from.fail()
			return
		}
		d.Fields[at].SQL = sql
	}
}
