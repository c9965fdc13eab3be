package transfer

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/table"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/predicate"
)

// cellText is the type of a column whose cells are kept as they are written.
const cellText = table.Text

// parseTypes reads the flags that set types of columns: name=type.
func parseTypes(flags []string) (map[string]table.Type, error) {
	set := map[string]table.Type{}
	for _, f := range flags {
		at := strings.LastIndexByte(f, '=')
		word := f[at+1:]
		if word == predicate.String.String() { // what space create --field calls it
			word = cellText.String()
		}
		t, ok := table.ParseType(word)
		if at < 1 || !ok {
			return nil, cli.Usagef("--type %q: use COLUMN=TYPE with one of the types %s", f, strings.Join(table.TypeNames(), ", "))
		}
		set[f[:at]] = t
	}
	return set, nil
}

// applyTypes puts the types that were asked for in place of the guessed ones.
func applyTypes(types []table.Type, columns []string, set map[string]table.Type) error {
	for _, name := range slices.Sorted(maps.Keys(set)) {
		i := slices.Index(columns, name)
		if i < 0 {
			return cli.Usagef("--type %s=…: there is no column %q; there are %s", name, name, strings.Join(columns, ", "))
		}
		types[i] = set[name]
	}
	return nil
}

// declaredTypes returns the types that a space declares for fields, by their names.
func declaredTypes(fields []space.Field) map[string]predicate.Type {
	declared := map[string]predicate.Type{}
	for _, f := range fields {
		if steps, err := grid.SplitPath(f.Path); err == nil && len(steps) == 1 {
			declared[steps[0]] = f.Type
		}
	}
	return declared
}

// useDeclared puts the types that a space declares in place of the guessed ones: what one
// file has for text is not a number in the next.
func useDeclared(types []table.Type, columns []string, declared map[string]predicate.Type) {
	for i, column := range columns {
		if t, ok := declared[column]; ok {
			types[i] = typeUnder(types[i], t)
		}
	}
}

// typeUnder returns what the cells of a column are read as whose field is declared. Where
// that leaves a choice, the guess decides.
func typeUnder(guess table.Type, declared predicate.Type) table.Type {
	switch declared {
	case predicate.Bool:
		return table.Bool
	case predicate.Int:
		return table.Int
	case predicate.Float:
		return table.Float
	case predicate.Number:
		return min(guess, table.Float)
	case predicate.Decimal:
		return table.Decimal
	case predicate.String:
		return cellText
	case predicate.Time:
		return table.Time
	case predicate.Bytes:
		return table.Bytes
	case predicate.List, predicate.Map:
		return table.JSON
	}
	return guess
}

// declaredType returns the type that a field is declared with for such a column.
func declaredType(t table.Type) predicate.Type {
	switch t {
	case table.Int:
		return predicate.Int
	case table.Float:
		return predicate.Float
	case table.Decimal:
		return predicate.Decimal
	case table.Bool:
		return predicate.Bool
	case table.Date, table.Time:
		return predicate.Time
	case table.Bytes:
		return predicate.Bytes
	case table.JSON:
		return predicate.Any
	}
	return predicate.String
}

// advise adds to the error of a row what to do about it, if a cell is not of its column's
// type. set has the types that were asked for.
func advise(err error, def *space.Definition, set map[string]table.Type) error {
	bad, _ := errors.AsType[*table.RowError](err)
	misfit, ok := errors.AsType[*table.MisfitError](err)
	if !ok || bad == nil {
		return err
	}
	_, asked := set[misfit.Column]
	_, declared := declaredTypes(def.Fields)[misfit.Column]
	switch field := fieldPath(misfit.Column); {
	case declared && !asked && misfit.Number:
		err = fmt.Errorf("%w; the space declares it so: spacegrid space alter %s --field %q lets it hold fractions, then import again",
			misfit, def.Name, field+":"+predicate.Float.String())
	case declared && !asked:
		err = fmt.Errorf("%w, and the space declares it so: fix the cell, or skip such rows with --skip-bad", misfit)
	default:
		err = fmt.Errorf("%w (--type %q reads the column as text, --skip-bad leaves such rows out)", misfit, misfit.Column+"="+cellText.String())
	}
	return &table.RowError{Row: bad.Row, Err: err}
}
