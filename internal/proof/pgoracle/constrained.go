package pgoracle

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
)

const (
	// Few tables, keys and values make writes collide often.
	constrainedTables = 4
	constrainedKeys   = 5
	// partColumn is the second column of a composite key.
	partColumn = "part"
	// FollowedTable is the table of a Constrained schema that the database owns, if it has one.
	FollowedTable = "kinds"
)

// constrainedColumns are those of every table, with their types and the values that are drawn. The last value breaks a
// limit or the domain, and is rare.
var constrainedColumns = []struct {
	name, typ string
	values    []Value
}{
	{"code", "int", []Value{"1", "2", "3", "4", "5", "6", "7", "8", "9"}},
	{"u", "bigint", []Value{"1", "2", "3", "4", "5", "6", "7", "9223372036854775807"}},
	{"v", `varchar(3) COLLATE "C"`, []Value{"''", "'a'", "'A'", "'ab'", "'a '", "'äöü'", "'abcd'"}},
	{"n", "smallint", []Value{"-1", "0", "1", "2", "3", "20000", "40000"}},
	{"price", "numeric(6,2)", []Value{"'0.00'", "'0.5'", "'0.50'", "'9.99'", "'10'", "'-0.01'"}},
	{"day", "date", []Value{"'2024-02-29'", "'2025-01-01'", "'1999-12-31'"}},
	{"at", "timestamptz", []Value{"'2025-01-01T00:00:00Z'", "'2025-01-01T00:00:00.5Z'", "'2019-12-31T23:59:59Z'"}},
	{"open", "bool DEFAULT true", []Value{"true", "false", "false"}},
	{"state", "state", []Value{"'new'", "'paid'", "'void'"}},
	{"d", "natural_number", []Value{"0", "1", "2", "-1"}},
}

// checkedConditions can be translated, and uncheckedConditions cannot.
var (
	checkedConditions = []string{
		"n >= 0", "n BETWEEN 0 AND 3", "n <> 2 OR open", "NOT (n > 2 AND n < 1)", "n IS NOT NULL OR u IS NULL", "(n IS NULL) = (d IS NULL) OR open IS TRUE",
		"price > 0", "price <= 9.99 AND price <> 0.5", "price < n", "price IN (0, 0.5, 10)", "v <> ''", "v IN ('a', 'ab', 'a ')", "v NOT IN ('A')", "v >= 'a'",
		"v LIKE 'a%'", "v NOT LIKE '_b'", "length(v) > 0", "char_length(v) < 3", "length(v) >= 0", "state <> 'void'", "state IN ('new', 'paid') OR NOT open",
		"day >= '2000-01-01'", "at > '2025-01-01 01:00+01'", "open IS NOT FALSE", "open <> (n > 1)", "n <> id", "d <= n", "u = u", "n > 1 OR n <= 1",
	}
	computingConditions = []string{"n + n >= 0", "n * 2 <= u + 1", "u - d > 0 AND n IS NOT NULL"}
	uncheckedConditions = []string{"initcap(v) = v", "upper(v) = v", "ascii(v) > 0", "sign(n) = 1", "sqrt(price) < 10"}
)

// Rule is a drawn constraint.
type Rule struct {
	Table, Name string
	// Real adds it to the table that the grid writes, and Deferred to the reference. Drop takes it from both.
	Real, Deferred, Drop string
	// Checked says that the grid should check it, and Deferrable that Deferred does so at the commit.
	Checked, Deferrable bool
}

// foreignKey is what drawing a transaction needs to know of one.
type foreignKey struct {
	table, parent   string
	columns, refers []string
}

// Constrained is a drawn schema with constraints, and the source of its transactions.
type Constrained struct {
	Schema
	Names []string // of the tables that the grid writes
	// Create makes the tables, and Rules are their constraints.
	Create string
	Rules  []Rule
	// Owner is grid or shared. Followed says that the reader has FollowedTable too.
	Owner    string
	Followed bool

	rand      *rand.Rand
	composite map[string]bool
	keys      []foreignKey
	routed    bool
}

// DrawConstrained returns the schema of a seed.
func DrawConstrained(seed uint64) *Constrained { return drawConstrained(seed, false) }

func drawConstrained(seed uint64, routed bool) *Constrained {
	c := &Constrained{Schema: Schema{Seed: seed}, rand: rand.New(rand.NewPCG(seed, constrainedTables)), composite: map[string]bool{}, routed: routed}
	c.Owner, c.Followed = oneOf(c, "grid", "grid", "shared"), c.chance(2)
	c.Create = fmt.Sprintf(`CREATE TYPE state AS ENUM ('new', 'paid', 'void');
CREATE DOMAIN natural_number AS int CONSTRAINT is_natural CHECK (VALUE >= 0);
CREATE TABLE %s (id int PRIMARY KEY, code int UNIQUE); INSERT INTO %[1]s VALUES (1, 2), (2, 3), (3, 4), (4, NULL);
`, c.Space(FollowedTable))
	for i := range constrainedTables {
		c.drawTable(fmt.Sprint("t", i))
	}
	return c
}

func oneOf[T any](c *Constrained, values ...T) T { return values[c.rand.IntN(len(values))] }

// chance is true once in n times.
func (c *Constrained) chance(n int) bool { return c.rand.IntN(n) == 0 }

func (c *Constrained) drawTable(name string) {
	table := c.Space(name)
	c.Names, c.composite[name] = append(c.Names, name), c.chance(3)
	if c.routed {
		c.drawRouting(name)
	}
	columns := []string{"id int", "part int"}
	for _, x := range constrainedColumns {
		columns = append(columns, x.name+" "+x.typ)
	}
	c.addRule(name, "code_key", "UNIQUE (code)", "", true)
	for range 1 + c.rand.IntN(2) {
		columns = append(columns, c.drawForeignKey(name)...)
	}
	c.Create += fmt.Sprintf("CREATE TABLE %s (%s, PRIMARY KEY (%s));\n", table, strings.Join(columns, ", "), strings.Join(c.keyColumns(name), ", "))
	for range c.rand.IntN(3) {
		c.drawUnique(name)
	}
	for range c.rand.IntN(3) {
		c.addRule(name, "check", "CHECK ("+oneOf(c, slices.Concat(checkedConditions, computingConditions)...)+")", "", true)
	}
	if c.chance(3) {
		c.addRule(name, "check", "CHECK ("+oneOf(c, uncheckedConditions...)+")", "", false)
	}
	alter := "ALTER TABLE " + table + " ALTER "
	if column := oneOf(c, "n", "open", "v"); c.chance(2) {
		set := alter + column + " SET NOT NULL"
		c.Rules = append(c.Rules, Rule{Table: name, Name: table + "_" + column + "_not_null", Real: set, Deferred: set, Drop: alter + column + " DROP NOT NULL", Checked: true})
	}
	c.Rules = append(c.Rules,
		Rule{Table: name, Name: table + "_v_length", Drop: alter + `v TYPE text COLLATE "C"`, Checked: true},
		Rule{Table: name, Name: table + "_n_range", Drop: alter + "n TYPE int", Checked: true},
		Rule{Table: name, Name: "is_natural", Drop: "ALTER DOMAIN natural_number DROP CONSTRAINT is_natural", Checked: true})
}

func (c *Constrained) keyColumns(table string) []string {
	if c.composite[table] {
		return []string{idColumn, partColumn}
	}
	return []string{idColumn}
}

// addRule adds a table constraint. deferred is its form in the reference, or empty if it cannot be deferred.
func (c *Constrained) addRule(table, suffix, clause, deferred string, checked bool) *Rule {
	r := Rule{Table: table, Name: fmt.Sprintf("%s_%s%d", table, suffix, len(c.Rules)), Checked: checked, Deferrable: deferred != ""}
	add := fmt.Sprintf("ALTER TABLE %s ADD CONSTRAINT %s ", c.Space(table), r.Name)
	r.Real, r.Deferred, r.Drop = add+clause, add+clause, fmt.Sprintf("ALTER TABLE %s DROP CONSTRAINT IF EXISTS %s CASCADE", c.Space(table), r.Name)
	if r.Deferrable {
		r.Real += oneOf(c, "", "", " DEFERRABLE INITIALLY DEFERRED")
		r.Deferred = add + deferred + " DEFERRABLE INITIALLY DEFERRED"
	}
	c.Rules = append(c.Rules, r)
	return &c.Rules[len(c.Rules)-1]
}

func (c *Constrained) drawUnique(table string) {
	columns := oneOf(c, "u", "u", "v", "u, v", "price", "state, day", "at, open", "part, n")
	if c.Routing[table] == partColumn && !strings.Contains(columns, partColumn) && c.chance(2) {
		columns += ", " + partColumn
	}
	if c.chance(3) { // only an exclusion constraint is both partial and deferrable
		condition := oneOf(c, checkedConditions...)
		r := c.addRule(table, "partial", "", fmt.Sprintf("EXCLUDE (%s WITH =) WHERE (%s)", strings.ReplaceAll(columns, ",", " WITH =,"), condition), true)
		r.Real = fmt.Sprintf("CREATE UNIQUE INDEX %s ON %s (%s) WHERE %s", r.Name, c.Space(table), columns, condition)
		return
	}
	clause := fmt.Sprintf("UNIQUE %s(%s)", oneOf(c, "", "", "NULLS NOT DISTINCT "), columns)
	c.addRule(table, "unique", clause, clause, true)
}

// drawForeignKey returns its columns. The parent is the table itself or an earlier one.
func (c *Constrained) drawForeignKey(table string) (columns []string) {
	k := foreignKey{table: table, parent: oneOf(c, c.Names...)}
	if c.Followed && c.chance(4) {
		k.parent = FollowedTable
	}
	k.refers = slices.Clone(oneOf(c, c.keyColumns(k.parent), c.keyColumns(k.parent), []string{"code"}))
	if c.chance(2) {
		slices.Reverse(k.refers)
	}
	local := c.Routing[table] == partColumn && slices.Contains(k.refers, partColumn) && !c.chance(4)
	for _, name := range k.refers {
		if local && name == partColumn {
			k.columns = append(k.columns, name)
			continue
		}
		name = fmt.Sprintf("r%d_%s", len(c.keys), name)
		k.columns, columns = append(k.columns, name), append(columns, name+" "+oneOf(c, "int", "bigint"))
	}
	action := oneOf(c, "NO ACTION", "RESTRICT", "CASCADE", "CASCADE", "SET NULL", "SET NULL", "SET DEFAULT")
	if local && strings.HasPrefix(action, "SET") { // a key column cannot be null
		action = "CASCADE"
	}
	clause := fmt.Sprintf("FOREIGN KEY (%s) REFERENCES %s (%s) ON DELETE %s", strings.Join(k.columns, ", "), c.Space(k.parent), strings.Join(k.refers, ", "), action)
	c.addRule(table, "fkey", clause, strings.Replace(clause, "RESTRICT", "NO ACTION", 1), action != "SET DEFAULT")
	c.keys = append(c.keys, k)
	return columns
}

// Next draws a transaction for tables that have the given rows. It may be valid or not.
func (c *Constrained) Next(rows Rows) (t Transaction) {
	k := oneOf(c, c.keys...)
	child, parent := c.put(k.table), c.put(k.parent)
	switch shape := c.rand.IntN(10); {
	case shape == 0:
		t = c.swap(rows)
	case k.parent == FollowedTable:
	case shape == 1: // a child before its parent
		for i, name := range k.columns {
			child.Set[name] = cmp.Or(parent.Set[k.refers[i]], Null)
		}
		child.Key = c.keyOf(k.table, child.Set)
		t = Transaction{child, parent}
	case shape == 2: // a parent before its child
		t = Transaction{{Key: parent.Key, Kind: Delete}, oneOf(c, child, Write{Key: child.Key, Kind: Delete})}
	case shape == 3:
		t = Transaction{{Key: parent.Key, Kind: Delete}, parent}
	}
	for more := len(t) == 0; more || c.chance(3); more = false {
		t = append(t, c.write(oneOf(c, c.Names...)))
	}
	return t
}

// swap exchanges the values of two rows in some columns.
func (c *Constrained) swap(rows Rows) Transaction {
	table := oneOf(c, c.Names...)
	a, b := Write{Key: c.put(table).Key, Kind: Update, Set: Row{}}, Write{Key: c.put(table).Key, Kind: Update, Set: Row{}}
	for _, name := range oneOf(c, []string{"u"}, []string{"u", "v"}, []string{"price", "state", "day", "at", "open", "n"}) {
		a.Set[name], b.Set[name] = cmp.Or(rows[b.Key][name], Null), cmp.Or(rows[a.Key][name], Null)
	}
	return Transaction{a, b}
}

func (c *Constrained) write(table string) Write {
	w := c.put(table)
	switch c.rand.IntN(5) {
	case 0:
		return Write{Key: w.Key, Kind: oneOf(c, Delete, Take)}
	case 1, 2:
		names := slices.DeleteFunc(slices.Sorted(maps.Keys(w.Set)), func(name string) bool { return slices.Contains(c.keyColumns(table), name) })
		first, second := oneOf(c, names...), oneOf(c, names...)
		return Write{Key: w.Key, Kind: Update, Set: Row{first: w.Set[first], second: w.Set[second]}}
	}
	return w
}

// put draws a whole row. Its key may be new or not.
func (c *Constrained) put(table string) Write {
	id, part := Int(1+c.rand.IntN(constrainedKeys)), Int(1+c.rand.IntN(2))
	w := Write{Kind: Put, Set: Row{idColumn: id, partColumn: part}}
	w.Key = c.keyOf(table, w.Set)
	for _, x := range constrainedColumns {
		values := x.values[:len(x.values)-1]
		switch {
		case c.chance(5):
			values = []Value{Null}
		case c.chance(6):
			values = x.values
		}
		w.Set[x.name] = oneOf(c, values...)
	}
	for _, k := range c.keys {
		for i := 0; k.table == table && i < len(k.columns); i++ {
			if k.columns[i] == partColumn {
				continue
			}
			most := cmp.Or(map[string]int{partColumn: 2}[k.refers[i]], constrainedKeys)
			w.Set[k.columns[i]] = oneOf(c, Null, Int(1+c.rand.IntN(most)), Int(1+c.rand.IntN(most)))
		}
	}
	return w
}

func (c *Constrained) keyOf(table string, row Row) Key {
	if c.composite[table] {
		return Key{table, string(row[idColumn] + ":" + row[partColumn])}
	}
	return Key{table, string(row[idColumn])}
}

// Statement returns the SQL that means the same as a write.
func (c *Constrained) Statement(w *Write) string {
	table, key := c.Space(w.Key.Table), strings.Join(c.keyColumns(w.Key.Table), ", ")
	where := fmt.Sprintf(" WHERE (%s) = (%s)", key, strings.ReplaceAll(w.Key.ID, ":", ", "))
	var names, values, sets []string
	for _, name := range slices.Sorted(maps.Keys(w.Set)) {
		names, values, sets = append(names, name), append(values, string(w.Set[name])), append(sets, name+" = "+string(w.Set[name]))
	}
	switch {
	case w.removes():
		return "DELETE FROM " + table + where
	case w.creates():
		return fmt.Sprintf("INSERT INTO %s (%s) VALUES (%s) ON CONFLICT (%s) DO UPDATE SET %s",
			table, strings.Join(names, ", "), strings.Join(values, ", "), key, strings.Join(sets, ", "))
	}
	return "UPDATE " + table + " SET " + strings.Join(sets, ", ") + where
}

// Select returns a query for the key and the JSON of each row of a table.
func (c *Constrained) Select(table string) string {
	return fmt.Sprintf("SELECT concat_ws(':', %s), to_jsonb(t) FROM %s t", strings.Join(c.keyColumns(table), ", "), c.Space(table))
}
