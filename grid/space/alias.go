package space

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/grid/space/predicate"
)

// fieldAliases is the numbered field of a definition that has its Aliases.
const fieldAliases = 56

// maxAliases limits the aliases of a space. They share MaxExtraBytes with its other numbered fields.
const maxAliases = 128

// Alias is another name of a top-level field. A rename adds one and rewrites nothing, so entries, indexes, constraints
// and running watches keep the stored name, and programs that know either name share the field. Package grid resolves
// aliases; the state machine itself does not look at them.
type Alias struct {
	Name   string
	Stored string
}

// StoredName returns the name under which entries have a top-level field.
//
// Deprecated: It is internal to the grid.
func (d *Definition) StoredName(name string) string {
	for _, a := range d.Aliases {
		// A reader that had begun to rename the field in the entries before it saw the alias goes on with that.
		if a.Name == name && !d.formerColumn(a.Stored) {
			return a.Stored
		}
	}
	return name
}

// StoredPath is StoredName for the first step of a path.
//
// Deprecated: It is internal to the grid.
func (d *Definition) StoredPath(path string) string {
	if len(d.Aliases) == 0 {
		return path
	}
	steps, err := predicate.SplitPath(path)
	if err != nil || d.StoredName(steps[0]) == steps[0] {
		return path
	}
	steps[0] = d.StoredName(steps[0])
	for i := range steps {
		steps[i] = quotedStep(steps[i])
	}
	return strings.Join(steps, ".")
}

// StoredField is StoredName for a field that has been renamed from was, unless that is empty. If neither the aliases nor
// the declared fields tell which name entries have, it returns was and false.
//
// Deprecated: It is internal to the grid.
func (d *Definition) StoredField(name, was string) (stored string, known bool) {
	if stored = d.StoredName(name); was == "" || stored != name {
		return stored, true
	}
	if stored = d.StoredName(was); stored != was {
		return stored, true
	}
	if d.Declares(was) {
		return was, true
	}
	if d.Declares(name) || slices.ContainsFunc(d.Aliases, func(a Alias) bool { return a.Stored == name }) {
		return name, true
	}
	return was, slices.ContainsFunc(d.Aliases, func(a Alias) bool { return a.Stored == was })
}

// Declares reports whether a top-level field, or one inside of it, is declared or has a role such as the key's.
//
// Deprecated: It is internal to the grid.
func (d *Definition) Declares(name string) bool {
	step := quotedStep(name)
	return slices.Contains(d.KeyNames(), name) || name == d.Routing || name == d.Group ||
		!d.formerColumn(name) && slices.ContainsFunc(d.Fields, func(f Field) bool { return f.Path == step || strings.HasPrefix(f.Path, step+".") })
}

// formerColumn reports whether a reader gives entries another name for a field, because its column has been renamed.
func (d *Definition) formerColumn(name string) bool {
	return slices.ContainsFunc(d.Source.Columns.List(), func(c Column) bool { return c.Field == name && c.Rules&ColumnRenamed != 0 })
}

// AliasedColumns returns the stored names of those columns of a table that have an alias as their name, or nil. A column
// keeps its name if another one stands for the same field.
//
// Deprecated: It is internal to the grid.
func (d *Definition) AliasedColumns(columns []string) (fields map[string]string) {
	for _, a := range d.Aliases {
		rival := func(column string) bool { return column != a.Name && d.StoredName(column) == a.Stored }
		if slices.Contains(columns, a.Name) && d.StoredName(a.Name) == a.Stored && !slices.ContainsFunc(columns, rival) {
			if fields == nil {
				fields = map[string]string{}
			}
			fields[a.Name] = a.Stored
		}
	}
	return fields
}

// AddAliases adds those aliases that contradict none of d's, so the first of two concurrent renames decides.
//
// Deprecated: It is internal to the grid.
func (d *Definition) AddAliases(list []Alias) {
	for _, add := range list {
		if !slices.ContainsFunc(d.Aliases, add.contradicts) {
			d.Aliases = append(slices.Clip(d.Aliases), add)
		}
	}
}

func (a Alias) contradicts(b Alias) bool {
	return a.Name == b.Name || a.Name == b.Stored || a.Stored == b.Name
}

// aliasProblem says what is wrong with the aliases of d, or returns "".
func (d *Definition) aliasProblem() string {
	switch {
	case len(d.Aliases) == 0:
		return ""
	case d.Shape == ShapeBytes:
		return "a space of opaque bytes has no fields to rename"
	case len(d.Aliases) > maxAliases || len(d.numberedFields()) > MaxExtraBytes:
		return fmt.Sprintf("at most %d aliases, in %d bytes with its constraints, limits, defaults and types", maxAliases, MaxExtraBytes)
	}
	for i, a := range d.Aliases {
		if !namesOK([]string{a.Name, a.Stored}) || slices.ContainsFunc(d.Aliases[:i], a.contradicts) {
			return fmt.Sprintf("the alias %q needs a name of its own, and the stored name of a field, of 1 to %d bytes each", a.Name, MaxNameBytes)
		}
	}
	return ""
}

// appendAliases appends the numbered field for the aliases of d, if it has any.
func (d *Definition) appendAliases(dst []byte) []byte {
	if len(d.Aliases) == 0 {
		return dst
	}
	var b []byte
	for _, a := range d.Aliases {
		b = appendString(appendString(b, a.Name), a.Stored)
	}
	return appendBytes(binary.AppendUvarint(dst, fieldAliases), b)
}

func (d *decoder) aliases() (list []Alias) {
	for len(d.b) > 0 {
		list = append(list, Alias{Name: d.string(), Stored: d.string()})
	}
	return list
}
