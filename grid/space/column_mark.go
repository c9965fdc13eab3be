package space

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/grid/space/predicate"
	"github.com/spacegrid/spacegrid/internal/encoding/sqltype"
)

// fieldMarks is the numbered field of a definition that has one byte for the Column of each of its fields.
const fieldMarks = 57

func (f Field) mark() sqltype.Mark { return sqltype.Mark(f.Column) }

func (f Field) isColumn() bool { return f.Column != "" }

func (f Field) isCaseless() bool {
	return f.hasSQLType() && sqltype.Column{SQL: f.sqlType()}.IsCaseless()
}

// hasColumns reports whether a field of the space is marked as a column: see Field.Column.
func (d *Definition) hasColumns() bool { return slices.ContainsFunc(d.Fields, Field.isColumn) }

// column describes the field at a path. It returns the zero value unless that is marked as a column, or is a part of a jsonb column.
func (d *Definition) column(path string) (column sqltype.Column) {
	for i := range d.Fields {
		f := &d.Fields[i]
		switch rest, within := strings.CutPrefix(path, f.Path); {
		case !within || !f.isColumn():
		case rest == "":
			return sqltype.Column{Mark: f.mark(), SQL: f.sqlType(), Stored: f.Type.String()}
		case rest[0] == '.' && f.sqlType().Kind() == sqltype.Document:
			column.IsPart = true
		}
	}
	return column
}

// bindColumns is the first step of BindCondition. It needs the parsed predicate, whose encoding does not tell
// `like 'a'` from `= 'a'`.
func (d *Definition) bindColumns(p *predicate.Predicate) (*predicate.Predicate, error) {
	if !d.hasColumns() {
		return p, nil
	}
	bound, err := privatePredicate.WithColumns(p, d.column)
	return bound, d.refuseBinding(err)
}

// unmarked returns the definition without the marks of its columns, which may be d itself. Constraints are bound to it, so
// that marking a field changes no decision about a write.
func (d *Definition) unmarked() *Definition {
	if !d.hasColumns() {
		return d
	}
	unmarked := *d
	unmarked.Fields = slices.Clone(d.Fields)
	for i := range unmarked.Fields {
		unmarked.Fields[i].Column = ""
	}
	return &unmarked
}

// markProblem says what is wrong with the mark of a field, or returns "".
func (f Field) markProblem() string {
	number := f.mark() == sqltype.MarkNumeric || f.mark() == sqltype.MarkReal || f.mark() == sqltype.MarkDouble
	holdsNumbers := slices.Contains([]predicate.Type{predicate.Any, predicate.Int, predicate.Float, predicate.Number, predicate.List}, f.Type)
	switch {
	case !f.isColumn():
	case !f.mark().Known():
		return fmt.Sprintf("%.64q is no kind of column", f.Column)
	case !isNormalPath(f.Path):
		return "its path has quotes only around names with a dot or a quote"
	case number && (!holdsNumbers || f.hasSQLType() && f.SQL != "number[]"):
		return fmt.Sprintf("a column of the kind %s holds numbers; declare it as any or number[]", f.Column)
	}
	return ""
}

// appendMarks appends the numbered field for marks, if there are any.
func (d *Definition) appendMarks(dst []byte) []byte {
	if !d.hasColumns() {
		return dst
	}
	dst = binary.AppendUvarint(binary.AppendUvarint(dst, fieldMarks), uint64(len(d.Fields)))
	for _, f := range d.Fields {
		dst = append(dst, f.mark().Code())
	}
	return dst
}

// readMarks reads what appendMarks wrote, after all fields have been read.
func readMarks(d *Definition, from *decoder) {
	for i := range d.Fields {
		mark, known := sqltype.MarkOf(from.u8())
		d.Fields[i].Column = string(mark)
		if !known {
			from.fail()
		}
	}
	if !d.hasColumns() {
		from.fail()
	}
}
