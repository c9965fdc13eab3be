package postgres

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/internal/connect/pgtable"
)

// A unique constraint that is not deferrable is checked after each row. So rows that exchange its values first give them up for
// spare ones. They are not deleted instead, which would take their further columns with them, and whatever cascades. For the same
// reason a column that foreign keys refer to is left alone.

// spareStrategy says how the spare values of a table's columns are chosen.
type spareStrategy uint8

const (
	// preferNull and preferValues change all columns in one statement, which a check on several of them may need.
	preferNull spareStrategy = iota
	preferValues
	// tryEach gives each column the first candidate that the table accepts, and skips a column without one.
	tryEach
)

// spareStrategies are in the order in which they are tried.
var spareStrategies = []spareStrategy{preferNull, preferValues, tryEach}

// spareColumn is a unique column that may get a spare value.
type spareColumn struct {
	pgtable.UniqueColumn
	index  int      // in the layout
	values []string // expressions for the spare value other than NULL, the most likely first
}

// candidates returns the expressions for the column's spare value. NULL is among them if null is set and the column allows it.
func (c *spareColumn) candidates(null bool) []string {
	if null && !c.NotNull {
		return append([]string{"NULL"}, c.values...)
	}
	return c.values
}

// assignment returns the clause that gives the column a spare value in the rows that meet a condition.
func (c *spareColumn) assignment(condition, spare string) string {
	return fmt.Sprintf("%s = CASE WHEN %s THEN (%s)::%s ELSE t.%[1]s END", quote(c.Name), condition, spare, c.Type)
}

// vacate has the rows give up the unique values that they are about to change.
func (t *outcome) vacate(s *session, how spareStrategy) error {
	columns, err := t.spareColumns(s)
	if err != nil {
		return err
	}
	if how == tryEach {
		return t.vacateEach(s, columns)
	}

	var sets, changes []string
	for i := range columns {
		if candidates := columns[i].candidates(how == preferNull); len(candidates) > 0 {
			differs := t.differs(&columns[i])
			sets, changes = append(sets, columns[i].assignment(differs, candidates[0])), append(changes, differs)
		}
	}
	if len(sets) == 0 {
		return nil
	}
	return t.update(s, strings.Join(sets, ", "), strings.Join(changes, " OR "))
}

func (t *outcome) vacateEach(s *session, columns []spareColumn) error {
	for i := range columns {
		c, differs := &columns[i], t.differs(&columns[i])
		for _, candidate := range c.candidates(true) {
			err := s.within(func() error { return t.update(s, c.assignment(differs, candidate), differs) })
			if err == nil {
				break
			}
			if !forGood(err) {
				return err
			}
		}
	}
	return nil
}

func (t *outcome) spareColumns(s *session) (columns []spareColumn, _ error) {
	unique, err := pgtable.ReadUniqueColumns(s.ctx, s.tx, t.oid)
	if err != nil {
		return nil, err
	}
	for _, u := range unique {
		i := slices.IndexFunc(t.columns, func(c layoutColumn) bool { return c.name == u.Name })
		if i < 0 || t.isKey(i) || t.existing != nil && !t.overwrites(&t.columns[i]) {
			continue
		}
		c := spareColumn{UniqueColumn: u, index: i}
		if !u.Refers { // an invented value would have no parent
			c.values = t.spareValues(&t.columns[i])
		}
		columns = append(columns, c)
	}
	return columns, nil
}

// overwrites reports whether an update of an existing table replaces a column's value, so that no spare one stays.
func (t *outcome) overwrites(c *layoutColumn) bool {
	return !c.catalog.AlwaysIdentity && c.role != roleCounter && !t.onlySQLWrites(c)
}

// differs returns the condition that a row is about to change a column.
func (t *outcome) differs(c *spareColumn) string {
	return fmt.Sprintf("%s AND t.%s IS DISTINCT FROM w.%[2]s", t.sets(c.index), quote(c.Name))
}

func (t *outcome) update(s *session, set, where string) error {
	return runArrays(s, t.wanted()+fmt.Sprintf("UPDATE %s t SET %s FROM grid_wanted w WHERE %s AND (%s)",
		t.table.quoted(), set, t.sameKey("t"), where), t.rows)
}

// spareValues returns expressions for a value that no row has or wants in a column. They stay close to the real ones, so that
// the usual checks let them pass.
func (t *outcome) spareValues(c *layoutColumn) []string {
	const random = "gen_random_uuid()"
	switch c.typ.name {
	case "smallint", "integer", "bigint", "numeric", "double precision", "date":
		return t.unusedSteps(c, "1")
	case "timestamp with time zone", "timestamp without time zone":
		return t.unusedSteps(c, "interval '1 day'")
	case "text", "character varying":
		return []string{"left(" + random + "::text, 8) || t." + quote(c.name)}
	case "uuid":
		return []string{random}
	case "bytea":
		return []string{"uuid_send(" + random + ")"}
	case "boolean":
		return []string{"false"} // of a partial index that allows one row to be true
	}
	return nil
}

// unusedSteps returns values of an ordered type: above all others, below them, and in their gaps. The first two take a look-up
// in the index, but may leave the range of the type or of a check. The last scans the column.
func (t *outcome) unusedSteps(c *layoutColumn, step string) []string {
	name, table := quote(c.name), t.table.quoted()
	steps := "w.grid_row::integer * " + step
	return []string{
		fmt.Sprintf("greatest((SELECT max(%s) FROM %s), (SELECT max(%[1]s) FROM grid_wanted)) + %[3]s", name, table, steps),
		fmt.Sprintf("least((SELECT min(%s) FROM %s), (SELECT min(%[1]s) FROM grid_wanted)) - %[3]s", name, table, steps),
		fmt.Sprintf(`(ARRAY(SELECT used + %[3]s FROM (SELECT used, lead(used) OVER (ORDER BY used) AS following
			FROM (SELECT %[1]s FROM %[2]s UNION SELECT %[1]s FROM grid_wanted) u(used)) g
			WHERE CASE WHEN following IS NOT NULL THEN used + %[3]s < following END LIMIT (SELECT count(*) FROM grid_wanted)))[w.grid_row]`, name, table, step),
	}
}
