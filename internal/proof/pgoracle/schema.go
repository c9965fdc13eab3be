package pgoracle

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
)

const (
	// Role is the role of the grid, which owns nothing.
	Role = "app"
	// keysPerTable is small, so that transactions meet the same rows. The first hiddenKeys are those that a policy hides.
	keysPerTable = 24
	hiddenKeys   = 2
	// The columns that transactions know by name.
	idColumn, numberColumn, parentColumn, uniqueColumn = "id", "n", "parent", "code"
)

// ColumnKind says how transactions write a column.
type ColumnKind uint8

// The kinds of columns.
const (
	Number    ColumnKind = iota // an integer that every new row has
	Counter                     // an integer with a constant default
	Label                       // a text with a constant default
	Word                        // a text that a trigger rewrites
	Large                       // a text that is stored outside its row
	Quantity                    // a domain with a default and a check
	Enum                        // of Schema.Labels
	Unique                      // an integer of a small range
	Parent                      // a foreign key
	Generated                   // the same in both copies; it is never written, like the following ones
	Revision                    // a trigger counts the updates
	Drawn                       // from a sequence or the clock
)

// Column is one that the grid maps, other than the key.
type Column struct {
	Name string
	Kind ColumnKind
	Type string // with its constraints
}

// HasDefault reports whether a write that leaves the field out keeps its value.
func (c *Column) HasDefault() bool {
	return c.Kind == Counter || c.Kind == Label || c.Kind == Quantity || c.Kind == Word || !c.writable()
}

func (c *Column) writable() bool { return c.Kind < Generated }

// Table is a drawn table, with its settings.
type Table struct {
	Name    string
	Columns []Column
	// Collated gives it a text key that ignores case, and Identity an identity key.
	Collated, Identity, Partitioned bool
	// Parent is the table that it refers to, and Action the rest of that constraint.
	Parent *Table
	Action string
	// Uniqueness is the statement that makes its Unique column so.
	Uniqueness string
	// Rewrites is a BEFORE trigger that changes the row, and Audited an AFTER trigger that writes tables without a space.
	Rewrites, Audited bool
	// Granted hides a further column from the Role. Policies are the commands from which row security hides the first keys.
	Granted  bool
	Policies []string

	// Where leaves out the rows whose number is negative.
	Where, OnMiss bool
	DeleteOn      []string
}

// Settings say how the grid is tied to all tables.
type Settings struct {
	// Reader has a reader own them. Otherwise a sink writes them, and nothing comes back.
	Reader  bool
	Enforce bool
	// Follow gives the entries what other writers do. Shared also lets the database win, and makes jobs of what it rejects.
	Follow, Shared bool
	// Distant adds a delay between the grid and the database.
	Distant bool
}

// Schema is the tables of one seed, as migrations have left them.
type Schema struct {
	Settings
	Seed   uint64
	Tables []*Table
	Labels []string // of the enum
	// DDL creates and fills the tables in the first schema of the search path.
	DDL string
	// Routing has the routing column of each table that has one. Only DrawRouted sets it.
	Routing map[string]string
}

// DrawSchema returns the schema of a seed. Each feature is rare, so that one fault does not hide all others.
func DrawSchema(seed uint64) *Schema {
	r := chance{rand.New(rand.NewPCG(seed, 0))}
	s := &Schema{Seed: seed, Settings: Settings{Reader: r.percent(75), Enforce: r.percent(40)}, Labels: []string{"low", "medium", "high"}}
	for i := range 2 + r.IntN(2) {
		s.Tables = append(s.Tables, s.drawTable(r, "t"+strconv.Itoa(i)))
	}
	for i, t := range s.Tables {
		if i == 0 && !r.percent(25) || i > 0 && !r.percent(85) {
			continue
		}
		if t.Parent = pick(r, s.Tables); i > 0 && r.percent(80) {
			t.Parent = s.Tables[i-1]
		}
		t.Action = pick(r, []string{"ON DELETE CASCADE", "ON DELETE CASCADE", "ON DELETE SET NULL", "", "DEFERRABLE INITIALLY DEFERRED"})
		t.Columns = append(t.Columns, Column{parentColumn, Parent, t.Parent.keyType()})
	}
	s.DDL = s.ddl(r)
	s.Follow, s.Distant = s.Reader && r.percent(45), r.percent(10)
	// In a shared table, writing an entry that has not been loaded is a conflict.
	s.Shared = s.Follow && r.percent(50) && !slices.ContainsFunc(s.Tables, func(t *Table) bool { return t.OnMiss })
	return s
}

func (s *Schema) drawTable(r chance, name string) *Table {
	t := &Table{Name: name, Collated: r.percent(15), Audited: r.percent(15), Granted: r.percent(12)}
	t.Identity, t.Partitioned = !t.Collated && r.percent(15), !t.Collated && r.percent(15)
	t.Columns = []Column{{numberColumn, Number, "int NOT NULL CHECK (n < 1000000000)"}, {"m", Number, "int"}}
	optional := func(percent int, c Column) bool {
		drawn := r.percent(percent)
		if drawn {
			t.Columns = append(t.Columns, c)
		}
		return drawn
	}
	optional(15, Column{"body", Large, "text"})
	optional(20, Column{"level", Enum, "level"})
	if !t.Partitioned && optional(25, Column{uniqueColumn, Unique, "int"}) {
		t.Uniqueness = pick(r, []string{
			"ALTER TABLE %s ADD UNIQUE (code)", "ALTER TABLE %s ADD UNIQUE (code) DEFERRABLE INITIALLY DEFERRED", "CREATE UNIQUE INDEX ON %s (code) WHERE code > 20",
		})
	}
	if !s.Reader {
		t.DeleteOn = pick(r, [][]string{{"delete", "take"}, {"delete", "take", "expire"}, {"delete", "take", "expire"}, {"all"}})
		if !t.Collated && r.percent(30) {
			t.Policies = pick(r, [][]string{{"UPDATE"}, {"DELETE"}, {"UPDATE", "DELETE"}, {"SELECT"}})
		}
		return t
	}
	t.Where, t.OnMiss = r.percent(15), r.percent(15)
	optional(15, Column{"credits", Counter, "int NOT NULL DEFAULT 100"})
	optional(10, Column{"status", Label, "text DEFAULT 'open'"})
	optional(10, Column{"qty", Quantity, "quantity"})
	optional(10, Column{"twice", Generated, "bigint GENERATED ALWAYS AS (n * 2::bigint) STORED"})
	optional(12, pick(r, []Column{{"at", Drawn, "timestamptz DEFAULT clock_timestamp()"}, {"serial", Drawn, "bigserial"}}))
	if t.Rewrites = optional(15, Column{"word", Word, "text"}); t.Rewrites {
		t.Columns = append(t.Columns, Column{"rev", Revision, "int"})
	}
	return t
}

// Table returns the table of a name, or nil.
func (s *Schema) Table(name string) *Table {
	if at := slices.IndexFunc(s.Tables, func(t *Table) bool { return t.Name == name }); at >= 0 {
		return s.Tables[at]
	}
	return nil
}

// Name is that of the reader or sink, and of the schema that it writes.
func (s *Schema) Name() string { return fmt.Sprint("s", s.Seed) }

// Space returns the space of a table.
func (s *Schema) Space(table string) string { return s.Name() + "_" + table }

// Config returns the settings of the reader or sink. dsn names the connection string.
func (s *Schema) Config(dsn string) string {
	list := "mappings"
	if s.Reader {
		list = "tables"
	}
	var text strings.Builder
	if s.Follow {
		fmt.Fprintf(&text, "publication: %s\n", s.Name())
	}
	fmt.Fprintf(&text, "dsn: %s\n%s:\n", dsn, list)
	for _, t := range s.Tables {
		more := fmt.Sprintf("existing: true, delete_on: [%s]", strings.Join(t.DeleteOn, ", "))
		switch {
		case s.Shared:
			more = fmt.Sprintf("owner: shared, enforce: %t", s.Enforce)
		case s.Follow:
			more = fmt.Sprintf("owner: grid, follow: true, enforce: %t", s.Enforce)
		case s.Reader:
			more = fmt.Sprintf("owner: grid, enforce: %t", s.Enforce)
		}
		if t.Where {
			more += ", where: n >= 0"
		}
		if t.OnMiss {
			more += ", load: on-miss"
		}
		if t.Granted {
			more += ", columns: [{name: " + strings.Join(t.ColumnNames(), "}, {name: ") + "}]"
		}
		fmt.Fprintf(&text, "  - {table: %s.%s, space: %s, %s}\n", s.Name(), t.Name, s.Space(t.Name), more)
	}
	return text.String()
}

// ColumnNames returns the key and the other mapped columns.
func (t *Table) ColumnNames() []string {
	names := []string{idColumn}
	for _, c := range t.Columns {
		names = append(names, c.Name)
	}
	return names
}

// Column returns the column of a name, or nil.
func (t *Table) Column(name string) *Column {
	if at := slices.IndexFunc(t.Columns, func(c Column) bool { return c.Name == name }); at >= 0 {
		return &t.Columns[at]
	}
	return nil
}

// Keys returns all keys that the table may have.
func (t *Table) Keys() (keys []Key) {
	for i := 1; i <= keysPerTable; i++ {
		if t.Collated {
			keys = append(keys, Key{t.Name, "k" + strconv.Itoa(i)})
		} else {
			keys = append(keys, Key{t.Name, strconv.Itoa(i)})
		}
	}
	return keys
}

// ExpiryDeletes reports whether the end of a lease deletes the row.
func (t *Table) ExpiryDeletes() bool {
	return slices.Contains(t.DeleteOn, "expire") || slices.Contains(t.DeleteOn, "all")
}

// hides reports whether a policy applies to a key.
func (t *Table) hides(k Key) bool {
	return t.Policies != nil && slices.Contains(t.Keys()[:hiddenKeys], k)
}

func (t *Table) literal(id string) Value {
	if t.Collated {
		return Text(id)
	}
	return Value(id)
}

func (t *Table) keyType() string {
	if t.Collated {
		return "text COLLATE caseless"
	}
	return "int"
}

// chance draws the choices of a seed.
type chance struct{ *rand.Rand }

func (r chance) percent(n int) bool { return r.IntN(100) < n }

func pick[T any](r chance, from []T) T { return from[r.IntN(len(from))] }
