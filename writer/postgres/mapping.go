package postgres

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/predicate"
	"github.com/spacegrid/spacegrid/internal/connect/pgtable"
	"github.com/spacegrid/spacegrid/internal/encoding/counter"
)

// Mapping gives a space a table of its own. A row is an entry; its key is the
// entry's key, which has a column with a unique index of its own.
//
// Besides what Columns say, the table has the columns grid_partition and
// grid_version, by which the writer finds its rows, unless Existing is set.
type Mapping struct {
	Space string `json:"space" yaml:"space"` // name of the space
	Table string `json:"table" yaml:"table"` // "table" or "schema.table"
	// Columns in the order in which a created table has them. Exactly one is made
	// from $key.
	Columns []Column `json:"columns" yaml:"columns"`
	// Whole adds columns with the entry as it is: its bytes, order, lease and
	// attempts. Only such a table can be loaded back.
	Whole bool `json:"whole,omitempty" yaml:"whole,omitempty"`
	// ForeignRows says what happens to rows of the table that the sink did not write:
	//
	//   - "warn", the default: they stay, and Writer.ForeignRowWarnings counts them.
	//   - "keep": they stay, and are not counted.
	//   - "delete": every resync deletes those whose key has no entry. Setting it starts one.
	//
	// An entry always overwrites the row with its key, which is the sink's from then on.
	ForeignRows string `json:"foreign_rows,omitempty" yaml:"foreign_rows,omitempty"`

	// Existing writes into a table as its owner has defined it. The table is neither created nor
	// altered, and needs no columns of the writer. Types come from the catalog, so Column.Type and
	// Column.NotNull are ignored. Generated columns are never written. Whole and ForeignRows do not apply.
	//
	// If Columns is empty, each field sets the column of its name, and other columns are left out.
	// Otherwise a missing field is NULL, unless the column has a default and is therefore left out.
	// A column that is left out gets its default in a new row, and keeps its value in an old one.
	Existing bool `json:"existing,omitempty" yaml:"existing,omitempty"`
	// Key lists the key columns of an existing table; the default is its primary key. An entry's key
	// is their values as text, joined by colons.
	Key []string `json:"key,omitempty" yaml:"key,omitempty"`
	// Routing names the column of an existing table whose value is the {tag} that keys begin with.
	Routing string `json:"routing,omitempty" yaml:"routing,omitempty"`
	// omit names the columns of an existing table that its reader does not load, so that entries lack them.
	omit []string
	// newRows says that its reader loads no rows, so that every new entry is an insert-if-absent.
	newRows bool

	// DeleteOn lists the removals of an entry that delete its row: "delete", "take", "expire", "clear",
	// "exhaust" (moved to a dead-letter space) and "filter" (no longer passes the sink's filter). It
	// may instead be only "none", or only "all", with which dropping the space and a snapshot also
	// delete the rows that have no entry. The default is "all", or "delete" and "take" with Existing.
	//
	// Unless it is "all", the pump must deliver every change (EveryChange) and should be required: a
	// snapshot cannot replace deletes that the changelog no longer has.
	DeleteOn []string `json:"delete_on,omitempty" yaml:"delete_on,omitempty"`

	// follow says that a reader follows the existing table, and shared that SQL writes it too. sqlColumns lists the columns of
	// a shared table that only SQL updates. A reader sets these for its own sink, and any other sink refuses them.
	follow, shared bool
	sqlColumns     []string
	// counters are its columns to which both sides add, and bounds compare them with their limits.
	counters, bounds []string
}

// Column is one column of a mapping.
type Column struct {
	Name string `json:"name" yaml:"name"`
	// Type is text, varchar(n), bytea, boolean, smallint, integer, bigint, double
	// precision, numeric, numeric(p,s), timestamptz, jsonb or uuid. A number, text
	// or time goes only into a column that keeps it: what does not fit is refused,
	// except that numeric(p,s) rounds to s digits and timestamptz cuts to
	// microseconds. Text that spells a number, a boolean or a time with its zone goes
	// into a column of that type, and an integer into text. Nil and an absent field are NULL.
	Type string `json:"type" yaml:"type"`
	// From is the path of a field, with dots through nested maps, or a name that
	// begins with $: $key, $partition, $version, $order, $deadline, $attempts,
	// $kind, $value (the entry's bytes) and $fields (all fields, as jsonb). Empty
	// is the field that is called as the column.
	From    string `json:"from,omitempty" yaml:"from,omitempty"`
	NotNull bool   `json:"not_null,omitempty" yaml:"not_null,omitempty"`
}

// source says what a column is made from. The numbers are part of digests that are
// kept: new ones come last.
type source uint8

const (
	fromField source = iota
	fromKey
	fromPartition
	fromSpace
	fromVersion
	fromOrder
	fromDeadline
	fromAttempts
	fromKind
	fromValue
	fromFields
)

// sources are the names that begin with $, and the types that keep them.
var sources = map[string]struct {
	source source
	types  []string
}{
	"$key":       {fromKey, []string{"bytea", "text", "character varying", "bigint", "uuid"}},
	"$partition": {fromPartition, []string{"smallint"}},
	"$version":   {fromVersion, []string{"bigint"}},
	"$order":     {fromOrder, []string{"bigint"}},
	"$deadline":  {fromDeadline, []string{"bigint"}},
	"$attempts":  {fromAttempts, []string{"integer"}},
	"$kind":      {fromKind, []string{"smallint"}},
	"$value":     {fromValue, []string{"bytea"}},
	"$fields":    {fromFields, []string{"jsonb"}},
}

// existingHint is the advice for a mapping that asks more than a table of the writer offers.
const existingHint = "to write into a table of your own with any types and key, set existing: true in the mapping"

// versionColumn holds an entry's version unless another column is made from $version.
const versionColumn = "grid_version"

// The columns that a mapped table has whether they are listed or not, unless
// another column has their source.
var (
	bookkeeping = []Column{
		{Name: "grid_partition", Type: "smallint", From: "$partition", NotNull: true},
		{Name: versionColumn, Type: "bigint", From: "$version", NotNull: true},
	}
	wholeEntry = []Column{
		{Name: "grid_order", Type: "bigint", From: "$order", NotNull: true},
		{Name: "grid_deadline", Type: "bigint", From: "$deadline", NotNull: true},
		{Name: "grid_attempts", Type: "integer", From: "$attempts", NotNull: true},
		{Name: "grid_kind", Type: "smallint", From: "$kind", NotNull: true},
		{Name: "grid_value", Type: "bytea", From: "$value", NotNull: true},
	}
)

// Validate reports what is wrong with the mapping by itself, or nil.
func (m *Mapping) Validate() error {
	_, err := m.layout(0)
	return err
}

// tableName reads the name of the table, and reports whether it is one. That of an existing table may be quoted, as for a reader.
func (m *Mapping) tableName() (name tableName, ok bool) {
	name = parseTable(m.Table)
	ok = !strings.Contains(name.table, ".")
	if m.Existing && strings.Contains(m.Table, `"`) {
		parts, err := pgtable.ParseName(m.Table)
		parts = append([]string{"", ""}, parts...)
		name, ok = tableName{parts[len(parts)-2], parts[len(parts)-1]}, err == nil
	}
	return name, ok && nameOK(name.table) && (name.schema == "" || nameOK(name.schema))
}

// layout returns the table of a mapping, or an error with all that is wrong. The layout of an
// existing table is incomplete until bind.
func (m *Mapping) layout(sink int16) (*layout, error) {
	var problems []string
	bad := func(format string, args ...any) { problems = append(problems, fmt.Sprintf(format, args...)) }
	name, named := m.tableName()
	if m.Space == "" || !named {
		bad("it needs the name of a space and of a table, not %q", m.Table)
	}
	l := &layout{table: name, sink: sink, foreignRows: cmp.Or(m.ForeignRows, foreignWarn)}
	if !slices.Contains([]string{foreignWarn, foreignKeep, foreignDelete}, l.foreignRows) {
		bad("foreign_rows is %s, %s or %s, not %q", foreignWarn, foreignKeep, foreignDelete, m.ForeignRows)
	}
	var err error
	if l.retention, err = m.retention(); err != nil {
		bad("%v", err)
	}
	if m.follow && !m.Existing || m.shared && !m.follow || m.sqlColumns != nil && !m.shared {
		bad("sql_columns needs shared, that needs follow, and that needs existing")
	}
	if _, err := counter.NewSet(m.counters, m.bounds); err != nil || m.counters != nil && !m.shared {
		bad("counters needs shared, and each of bounds compares one of them with a column or a number")
	}
	columns := slices.Clone(m.Columns)
	extra := bookkeeping
	switch {
	case m.Existing:
		l.existing, l.foreignRows, extra = &existingTable{mapping: m}, foreignKeep, nil
		if m.Whole || m.ForeignRows != "" {
			bad("whole and foreign_rows do not apply to an existing table; remove them")
		}
	case len(m.Key) > 0 || m.Routing != "":
		bad("key and routing need existing: true")
	case l.keeps && l.foreignRows == foreignDelete:
		bad("foreign_rows: delete needs delete_on: [all]")
	case m.Whole:
		extra = slices.Concat(bookkeeping, wholeEntry)
	}
	for _, c := range extra {
		if !slices.ContainsFunc(columns, func(x Column) bool { return x.From == c.From }) {
			columns = append(columns, c)
		}
	}
	most := MaxColumns
	if m.Existing {
		most = space.MaxWideFields
	}
	if len(columns) > most {
		bad("it has %d columns, at most %d are possible", len(columns), most)
		columns = nil
	}
	keys := 0
	for _, c := range columns {
		made, err := c.made(m.Existing)
		if err != nil {
			bad("column %q: %v", c.Name, err)
		}
		if slices.ContainsFunc(l.columns, func(x layoutColumn) bool { return x.name == c.Name }) {
			bad("column %q is there twice", c.Name)
		}
		if cmp.Or(c.From, c.Name) == "$key" {
			keys++
		}
		l.columns = append(l.columns, made)
	}
	switch {
	case !m.Existing && keys != 1 && columns != nil:
		bad("exactly one column is made from $key, not %d (%s)", keys, existingHint)
	case m.Existing && keys+min(len(m.Key), 1) > 1:
		bad("list the key columns in key, or make one column from $key")
	case len(slices.Compact(slices.Sorted(slices.Values(m.Key)))) < len(m.Key):
		bad("key names a column twice")
	}
	if len(problems) > 0 {
		text := strings.Join(problems, "; ")
		if advice := " (" + existingHint + ")"; strings.Contains(text, advice) {
			text = strings.ReplaceAll(text, advice, "") + advice // once is enough
		}
		return nil, fmt.Errorf("postgres: mapping of space %q: %s", m.Space, text)
	}
	if !m.Existing {
		l.keys = []int{slices.IndexFunc(l.columns, func(c layoutColumn) bool { return c.source == fromKey })}
		l.keyColumn().notNull = true
		l.compose()
	}
	return l, nil
}

// made returns the column as the writer uses it. That of an existing table has no type yet.
func (c *Column) made(existing bool) (made layoutColumn, err error) {
	made = layoutColumn{name: c.Name, notNull: c.NotNull}
	if !nameOK(c.Name) {
		return made, errors.New("that is no name of PostgreSQL")
	}
	if !existing {
		if made.typ, made.modifier, err = parseType(c.Type); err != nil {
			return made, err
		}
		if made.typ.name == "character varying" && made.modifier != "" {
			made.most, _ = strconv.Atoi(made.modifier[1 : len(made.modifier)-1]) // parseType has read it
		}
	}
	from := cmp.Or(c.From, c.Name)
	switch s, ok := sources[from]; {
	case existing && !ok && c.From == "":
		made.path = []string{c.Name} // as a loaded row has it, even with a dot in the name
	case !strings.HasPrefix(from, "$"):
		made.path, err = predicate.SplitPath(from)
	case !ok:
		err = fmt.Errorf("nothing is called %s", from)
	case !existing && !slices.Contains(s.types, made.typ.name):
		err = fmt.Errorf("%s goes into a column of type %s, not %s (%s)", from, strings.Join(s.types, " or "), made.typ.name, existingHint)
	default:
		made.source = s.source
	}
	return made, err
}
