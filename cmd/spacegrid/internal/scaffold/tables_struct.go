package scaffold

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/spacegrid/spacegrid/internal/connect/pgtable"
	"github.com/spacegrid/spacegrid/internal/entry/tablefit"
)

var (
	// tagWord matches the names of constraints and the labels that a tag can hold.
	tagWord = regexp.MustCompile(`^[\pL\pN_]([\pL\pN_ $%#/+-]*[\pL\pN_$%#+])?$`)
	// tagName matches the names of columns that a tag can hold, if they do not end with a blank.
	tagName = regexp.MustCompile(`^[\pL\pN\p{Sc}_%#@(][\pL\pM\pN\p{Sc}_ %#@()/+*?!&<>°-]*$`)
)

// originalType is the type of the last field, which has no column. It makes a write keep what the other fields cannot hold.
const originalType = "grid.Original"

// field is the field of a struct for one column.
type field struct {
	Name, Type string
	column     *tablefit.Column
	detail     *pgtable.Detail
	key        bool
	options    []string
	references bool
}

// Tag returns the field's tag.
func (f *field) Tag() string {
	if f.Type == originalType {
		return "`grid:\"-\" json:\"-\"`"
	}
	return "`grid:" + strconv.Quote(strings.Join(append([]string{f.column.Name}, f.options...), ",")) + "`"
}

// Sample returns a literal for a key field, and "" for any other.
func (f *field) Sample() string {
	switch {
	case !f.key:
		return ""
	case f.column.Kind == tablefit.Int:
		return "1"
	}
	return `"a"`
}

// takesSample reports whether the field's tags allow its Sample, or else its zero value.
func (f *field) takesSample() bool {
	plain := []tablefit.Kind{tablefit.Int, tablefit.Text, tablefit.Bool, tablefit.Float, tablefit.Decimal, tablefit.Time}
	if f.key {
		plain = plain[:2]
	}
	return !f.key && !f.column.Required || !f.references && !f.column.Array && len(f.detail.Labels) == 0 && slices.Contains(plain, f.column.Kind)
}

// whyNoField says why a struct cannot have a field for a column, or returns "".
func whyNoField(c *tablefit.Column) string {
	switch {
	case c.Kind == "":
		return "its type " + c.Type + " has no mapping, or the role may not select it"
	case !tagName.MatchString(c.Name) || strings.HasSuffix(c.Name, " "):
		return "a tag cannot hold its name"
	}
	return ""
}

// addFields adds the fields of the key in its order, and then the others in that of the table.
func (t *table) addFields() {
	order, taken, drawn := slices.Clone(t.Key), names{}, t.drawnColumn()
	for _, c := range t.Columns {
		if !slices.Contains(t.Key, c.Name) && !slices.Contains(t.Omit, c.Name) {
			order = append(order, c.Name)
		}
	}
	for _, name := range order {
		i := slices.IndexFunc(t.Columns, func(c tablefit.Column) bool { return c.Name == name })
		if why := whyNoField(&t.Columns[i]); why != "" {
			t.Notes = append(t.Notes, fmt.Sprintf("Column %s is left out: %s.", name, why))
			continue
		}
		f := &field{Name: taken.unique(goName(name)), column: &t.Columns[i], detail: &t.Details[i], key: slices.Contains(t.Key, name)}
		f.setRole(name == drawn)
		if name == t.routing {
			f.options = append(f.options, "routing")
		}
		f.setType()
		t.Fields = append(t.Fields, f)
		if f.key && f.detail.Computed && name != drawn {
			t.Notes = append(t.Notes, fmt.Sprintf("The grid does not draw the default of the key column %s, so give it a value.", name))
		}
	}
	t.Fields = append(t.Fields, &field{Name: taken.unique("Original"), Type: originalType, column: &tablefit.Column{}, detail: &pgtable.Detail{}})
}

// drawnColumn returns the key column whose zero the grid draws, or "": the first with a sequence, or else a UUID with a default.
func (t *table) drawnColumn() (name string) {
	for _, key := range t.Key {
		switch i := slices.IndexFunc(t.Columns, func(c tablefit.Column) bool { return c.Name == key }); {
		case t.Columns[i].Sequence && t.Columns[i].Kind == tablefit.Int:
			return key
		case name == "" && t.Details[i].Computed && t.Columns[i].Kind == tablefit.UUID:
			name = key
		}
	}
	return name
}

// setRole adds the options that say who gives the field its value.
func (f *field) setRole(drawn bool) {
	switch c := f.column; {
	case drawn:
		f.options = []string{"key", "auto"}
	case f.key:
		f.options = []string{"key"}
	case f.detail.Computed:
		f.options = []string{"omitzero"}
	case c.Required:
		f.options = []string{"notnull"}
	}
}

// setType chooses the Go type, and adds the options that describe the column's type.
func (f *field) setType() {
	c, d := f.column, f.detail
	goType, option := c.GoType()
	zeroIsValue := true
	switch {
	case c.Array:
		goType = strings.Repeat("[]", max(f.detail.Dimensions-1, 0)) + goType
	case c.Kind == tablefit.Decimal && f.key: // a key keeps its trailing zeros
		goType, option = "string", ""
	case c.Kind == tablefit.Decimal && d.Precision > 0:
		option = fmt.Sprintf("decimal=%d:%d", d.Precision, d.Scale)
	case c.Kind == tablefit.UUID:
		option, zeroIsValue = "uuid", false
	case c.Kind == tablefit.TimeOfDay:
		option, zeroIsValue = "timeofday", false
	case c.Kind == tablefit.Time, c.Kind == tablefit.Date:
		zeroIsValue = false
	case len(d.Labels) > 0 && !slices.ContainsFunc(d.Labels, func(label string) bool { return !tagWord.MatchString(label) }):
		option, zeroIsValue = "enum="+strings.Join(d.Labels, "|"), false
	case d.Length > 0:
		option = "maxlen=" + strconv.Itoa(d.Length)
	}
	if option != "" {
		f.options = append(f.options, option)
	}
	// A pointer tells null from zero, and zero from asking for the column's default.
	nilable := goType == "any" || strings.HasPrefix(goType, "[]")
	f.Type = goType
	if !nilable && !f.key && (!d.NotNull || d.Computed && zeroIsValue) {
		f.Type = "*" + goType
	}
}

// fieldsOf returns the fields of some columns, or nil if one has none.
func (t *table) fieldsOf(columns []string) (fields []*field) {
	for _, name := range columns {
		i := slices.IndexFunc(t.Fields, func(f *field) bool { return f.column.Name == name })
		if i < 0 {
			return nil
		}
		fields = append(fields, t.Fields[i])
	}
	return fields
}

func (t *table) addUniqueIndexes() {
	for _, x := range t.Untagged {
		kind := "unique index"
		if x.Exclusion {
			kind = "constraint"
		}
		t.Notes = append(t.Notes, fmt.Sprintf("No tag declares the %s %s: %s", kind, x.Name, x.SQL))
	}
	for _, x := range t.Indexes {
		if !x.Unique || slices.Equal(x.Columns, t.Key) {
			continue
		}
		switch fields := t.fieldsOf(x.Columns); {
		case fields == nil || !tagWord.MatchString(x.Name):
			t.Notes = append(t.Notes, fmt.Sprintf("No tag declares the unique index %s.", x.Name))
		case len(fields) == 1 && x.Name == t.Space+"_"+x.Columns[0]+"_key":
			fields[0].options = append(fields[0].options, "unique")
		default:
			for i, f := range fields {
				f.options = append(f.options, fmt.Sprintf("unique=%s:%d", x.Name, i+1))
			}
		}
	}
}

// addForeignKeys declares those that refer to the key of a table of the application. Tags tell the keys of several fields
// apart by their parent, so only the first to each parent is declared.
func (t *table) addForeignKeys(all []*table) {
	composite := map[*table]bool{}
	for _, fk := range t.ForeignKeys {
		at := slices.IndexFunc(all, func(p *table) bool { return p.OID == fk.Parent })
		fields := t.fieldsOf(fk.Columns)
		if at < 0 || fields == nil || !slices.Equal(slices.Sorted(slices.Values(fk.ParentColumns)), slices.Sorted(slices.Values(all[at].Key))) || composite[all[at]] {
			t.Notes = append(t.Notes, fmt.Sprintf("No tag declares the foreign key %s.", fk.Name))
			continue
		}
		for i, f := range fields {
			option := "references=" + all[at].Space
			if len(fields) > 1 {
				option, composite[all[at]] = fmt.Sprintf("%s:%d", option, slices.Index(all[at].referredKey(), fk.ParentColumns[i])+1), true
			}
			f.options, f.references = append(f.options, option), true
		}
		switch fk.OnDelete {
		case pgtable.Cascade:
			fields[0].options = append(fields[0].options, "ondelete=cascade")
		case pgtable.SetNull:
			fields[0].options = append(fields[0].options, "ondelete=setnull")
		}
	}
}

func (t *table) addChecks() {
	for _, c := range t.Checks {
		if c.Condition == "" || !tagWord.MatchString(c.Name) {
			t.Notes = append(t.Notes, fmt.Sprintf("No tag declares the check %s: %s", c.Name, c.SQL))
			continue
		}
		t.Conditions = append(t.Conditions, fmt.Sprintf("`grid:%q check:%q`", c.Name, c.Condition))
	}
}
