package space

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/internal/encoding/columnrule"
)

// fieldAliases is the numbered field of a definition that has its Aliases.
const fieldAliases = 56

// maxAliases limits the aliases of a space. They share MaxWideBytes with its other numbered fields.
const maxAliases = 128

// Alias is another name of a top-level field. A rename adds one and rewrites nothing, so entries, indexes, constraints
// and running watches keep the stored name, and programs that know either name share the field. Package grid resolves
// aliases. A sink gets entries with the stored names, so a writer of your own needs them to find a renamed field.
type Alias struct {
	Name   string
	Stored string
}

// storedName returns the name under which entries have a top-level field.
func (d *Definition) storedName(name string) string {
	for _, a := range d.Aliases {
		// A reader that had begun to rename the field in the entries before it saw the alias goes on with that.
		if a.Name == name && !d.formerColumn(a.Stored) {
			return a.Stored
		}
	}
	return name
}

// declares reports whether a top-level field, or one inside of it, is declared or has a role such as the key's.
func (d *Definition) declares(name string) bool {
	step := quotedStep(name)
	return slices.Contains(d.keyNames(), name) || name == d.Routing || name == d.Group ||
		!d.formerColumn(name) && slices.ContainsFunc(d.Fields, func(f Field) bool { return f.Path == step || strings.HasPrefix(f.Path, step+".") })
}

// formerColumn reports whether a reader gives entries another name for a field, because its column has been renamed.
func (d *Definition) formerColumn(name string) bool {
	return slices.ContainsFunc(d.Source.columns.List(), func(c columnrule.Column) bool { return c.Field == name && c.Rules&columnrule.Renamed != 0 })
}

// addAliases adds those aliases that contradict none of d's, so the first of two concurrent renames decides.
func (d *Definition) addAliases(list []Alias) {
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
	case len(d.Aliases) > maxAliases:
		return fmt.Sprintf("at most %d aliases", maxAliases)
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
