package transfer

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/table"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
)

// defineImported defines the space to import into, with the columns of a CSV file as its
// declared fields.
func (a *app) defineImported(name string, rows *rowReader, f *importFlags) (space.Definition, error) {
	def := space.Definition{Name: name, Shape: space.ShapeFields, Key: f.key}
	if rows.keyed && f.key == "" {
		def.Shape = space.ShapeAny // the lines of a space without a key field may be of both kinds
	}
	var names []string
	if rows.table != nil {
		names = rows.table.Names
	}
	var err error
	if def.Indexes, err = importIndexes(f.indexes, names); err != nil {
		return def, err
	}
	if def.Fields = declaredFields(rows.columns); def.Fields == nil && rows.table != nil {
		a.Notef("the columns are not declared: a space declares at most %d fields with names of at most %d bytes", space.MaxFields, space.MaxNameBytes)
	}
	return def, nil
}

// takesKind refuses entries of a kind that a space does not hold.
func takesKind(def *space.Definition, kind grid.Kind) error {
	switch {
	case def.Shape == space.ShapeBytes && kind == grid.Fields:
		return cli.Usagef("space %q holds bytes, not fields", def.Name)
	case def.Shape == space.ShapeFields && kind == grid.Bytes:
		return cli.Usagef("space %q holds fields, not bytes: import into one that is created with --shape any", def.Name)
	}
	return nil
}

// declaredFields declares the columns of a CSV file, in their order, or nothing if
// there are more than a space declares: of a part of them the others could not be
// filtered by.
func declaredFields(columns []table.Column) []space.Field {
	if len(columns) > space.MaxFields {
		return nil
	}
	fields := make([]space.Field, len(columns))
	for i, column := range columns {
		path := fieldPath(column.Name)
		if len(path) > space.MaxNameBytes {
			return nil
		}
		fields[i] = space.Field{Path: path, Type: declaredType(column.Type)}
	}
	return fields
}

// fieldPath writes the name of a field as the path to it. In a path a dot leads
// into a map, unless the name is put in double quotes.
func fieldPath(name string) string {
	if name != "" && !strings.ContainsAny(name, `."`) {
		return name
	}
	return `"` + strings.ReplaceAll(name, `"`, `""`) + `"`
}

// orderedMark behind the fields of an index asks for an ordered one.
const orderedMark = ":ordered"

// importIndexes reads the flags that ask for indexes: fields with commas between
// them, and what else is wanted behind a colon. Columns are those of a CSV file,
// which the fields must be among, or nil.
func importIndexes(flags, columns []string) ([]space.Index, error) {
	var indexes []space.Index
	for _, text := range flags {
		list, ordered := strings.CutSuffix(text, orderedMark)
		x := space.Index{Fields: strings.Split(list, ","), Ordered: ordered}
		for _, field := range x.Fields {
			switch {
			case columns == nil:
			case !slices.Contains(columns, field):
				return nil, cli.Usagef("--index %s: there is no column %q; there are %s", text, field, strings.Join(columns, ", "))
			case strings.Contains(field, "."):
				return nil, cli.Usagef("--index %s: column %q has a dot in its name, which an index treats as a path into a map", text, field)
			}
		}
		x.Name = indexName(x.Fields, indexes)
		indexes = append(indexes, x)
	}
	return indexes, nil
}

// indexName makes a name of the fields of an index that none of the others has.
// What cannot be in a name is left out of it, "Cost Total $" is Cost-Total.
func indexName(fields []string, others []space.Index) string {
	words := strings.FieldsFunc(strings.Join(fields, "-"), func(r rune) bool {
		return !(r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || r == '_' || r == '.')
	})
	base := strings.TrimLeft(strings.Join(words, "-"), "_.")
	// Some bytes are left for the number.
	base = base[:min(len(base), space.MaxNameBytes-len("-00"))]
	if base == "" {
		base = "index"
	}
	name := base
	for n := 2; slices.ContainsFunc(others, func(x space.Index) bool { return x.Name == name }); n++ {
		name = fmt.Sprintf("%s-%d", base, n)
	}
	return name
}
