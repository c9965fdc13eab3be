package pgtable

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/entry/declared"
)

// Options select the columns of a table and say how its keys are made. The zero value takes every
// column, and the table's own key.
type Options struct {
	// Key lists the key columns in order. The default is [Table.Key].
	Key []string
	// Routing names a column whose value becomes the {tag} of each key.
	Routing string
	// UntaggedKeys gives a key also to a row whose routing value cannot be a {tag}: "{}", that value, and the other key columns. No
	// entry can have it, and AppendValue fails for the row. So the row is reported by its key, as one that is too large is.
	UntaggedKeys bool
	// Columns lists the columns to use, besides those of the key. The default is all of them.
	Columns []string
}

// Codec converts the rows of one table to entries, and keys back to column values. A row is the
// text forms of Columns, in that order, with nil for NULL. A Codec is immutable.
type Codec struct {
	Table *Table
	// Columns are the selected columns, in the table's order. Each is the field of the same name.
	Columns []Column
	// Key has the positions in Columns of the key columns, and of the routing column.
	Key []int

	untaggedKeys bool

	routing int      // position of the routing column, or -1
	parts   []int    // positions of the columns that the key spells after its {tag}
	names   [][]byte // the encoded field name of each column
	order   []int    // positions in the canonical order of the fields
}

// NewCodec returns the codec for a table. Its error lists everything that is wrong, one problem a
// line: a missing key, unknown columns, and types without a mapping.
func NewCodec(t *Table, o Options) (*Codec, error) {
	var problems []error
	if len(o.Key) == 0 {
		if o.Key = t.Key(); o.Key == nil {
			problems = append(problems, fmt.Errorf("%s has no primary key; name the columns that identify a row as its key", t))
		}
	}
	identifying := slices.Clone(o.Key)
	if o.Routing != "" && !slices.Contains(o.Key, o.Routing) {
		identifying = append(identifying, o.Routing)
	}
	if len(slices.Compact(slices.Sorted(slices.Values(o.Key)))) < len(o.Key) {
		problems = append(problems, fmt.Errorf("the key of %s names a column twice", t))
	}
	named := slices.Compact(slices.Sorted(slices.Values(slices.Concat(identifying, o.Columns))))
	for _, name := range named {
		if t.Column(name) == nil {
			problems = append(problems, fmt.Errorf("%s has no column %s", t, name))
		}
	}
	c := &Codec{Table: t, untaggedKeys: o.UntaggedKeys && o.Routing != ""}
	for _, column := range t.Columns {
		if len(o.Columns) > 0 && !slices.Contains(named, column.Name) {
			continue
		}
		if !column.Type.Supported() {
			problems = append(problems, fmt.Errorf("column %s of %s has the type %s, which has no mapping; select the columns without it", column.Name, t, column.Type.Name))
		}
		c.order = append(c.order, len(c.Columns))
		c.Columns = append(c.Columns, column)
		c.names = append(c.names, msgp.AppendString(nil, column.Name))
	}
	if len(problems) > 0 {
		return nil, errors.Join(problems...)
	}
	slices.SortFunc(c.order, func(i, j int) int { return bytes.Compare(c.names[i], c.names[j]) })
	c.routing = c.Position(o.Routing)
	for _, name := range identifying {
		c.Key = append(c.Key, c.Position(name))
		if name != o.Routing || len(identifying) == 1 {
			c.parts = append(c.parts, c.Position(name))
		}
	}
	return c, nil
}

// Position returns the position of a column in c.Columns, or -1.
func (c *Codec) Position(name string) int {
	return slices.IndexFunc(c.Columns, func(column Column) bool { return column.Name == name })
}

// SelectList returns c.Columns, quoted and separated by commas.
func (c *Codec) SelectList() string {
	names := make([]string, len(c.Columns))
	for i := range c.Columns {
		names[i] = c.Columns[i].SQL()
	}
	return strings.Join(names, ", ")
}

// AppendValue appends the canonical fields of a row, for an entry of space.KindFields. It fails
// with msgp.ErrTooLarge if they exceed space.MaxValueBytes.
func (c *Codec) AppendValue(dst []byte, row [][]byte) ([]byte, error) {
	if len(row) != len(c.Columns) {
		return dst, fmt.Errorf("the row has %d columns instead of %d", len(row), len(c.Columns))
	}
	if c.untaggedKeys && !isTag(c.tagOf(row)) {
		return dst, c.errNoTag()
	}
	out := msgp.AppendMapHeader(dst, len(row))
	for _, i := range c.order {
		var err error
		if out, err = c.Columns[i].Type.AppendValue(append(out, c.names[i]...), row[i]); err != nil {
			return dst, fmt.Errorf("column %s: %w", c.Columns[i].Name, err)
		}
	}
	if n := len(out) - len(dst); n > space.MaxValueBytes {
		return dst, fmt.Errorf("the row has %d bytes: %w", n, msgp.ErrTooLarge)
	}
	return out, nil
}

// Definition returns a space for the table's rows. It declares the fields, names the key field if
// the key is one column of text, bytes or an integer, and has the table's indexes except that of
// the key. Declarations and indexes beyond the limits of a space are left out.
func (c *Codec) Definition(name string) space.Definition {
	def := space.Definition{Name: name, Shape: space.ShapeFields}
	if i := c.parts[0]; len(c.parts) == 1 && c.Columns[i].Type.valueIsKey() {
		def.Key = c.Columns[i].Name
	}
	if c.routing >= 0 && c.Columns[c.routing].Type.valueIsKey() {
		def.Routing = c.Columns[c.routing].Name
	}
	for _, column := range c.Columns {
		path := column.Name
		if strings.ContainsAny(path, `."`) {
			path = column.SQL()
		}
		def.Fields = append(def.Fields, column.field(path))
	}
	def.Fields = declared.FitDerived(def.Fields, space.NewestLevel)
	for _, x := range c.Table.Indexes {
		unusable := slices.ContainsFunc(x.Columns, func(name string) bool { return c.Position(name) < 0 || strings.Contains(name, ".") })
		if unusable || slices.Equal(x.Columns, []string{def.Key}) {
			continue
		}
		def.Indexes = append(def.Indexes, space.Index{Name: strings.Join(x.Columns, "_"), Fields: x.Columns, Ordered: x.Ordered})
		if def.Validate() != nil {
			def.Indexes = def.Indexes[:len(def.Indexes)-1]
		}
	}
	return def
}

// KeyIsFields reports whether a space can take its keys from the fields of the key columns.
func (c *Codec) KeyIsFields() bool {
	return len(c.parts) <= space.MaxConstraintFields && !slices.ContainsFunc(c.parts, func(i int) bool {
		t := c.Columns[i].Type
		return !t.valueIsKey() && (t.kind != kindDate || len(c.parts) == 1)
	})
}

// valueIsKey reports whether the grid spells a field of this type in a key as keyPart does.
func (t *Type) valueIsKey() bool {
	switch t.kind {
	case kindInteger, kindText, kindPadded, kindBytea, kindUUID, kindOther:
		return true
	}
	return false
}
