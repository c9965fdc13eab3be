package postgres

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/pgtable"
)

// outcome is the rows of one mapped table as bundles would leave them.
type outcome struct {
	*rowSet
	trial *rowSet            // a row that is refused spoils this one
	byRow []*bundle          // whose the rows are
	byKey map[string]*bundle // also of those that are removed
}

func newOutcome(l *layout) *outcome {
	return &outcome{rowSet: newRowSet(l), trial: newRowSet(l), byKey: map[string]*bundle{}}
}

// take adds the last change of an entry, unless no row can hold it.
func (t *outcome) take(x *item, b *bundle) error {
	t.trial.reset()
	if err := t.trial.add(x); err != nil {
		return err
	}
	t.byKey[string(x.change.Key)] = b
	if x.change.Op != space.Removed {
		t.byRow = append(t.byRow, b)
	}
	return t.add(x)
}

// wanted returns a WITH clause that makes the rows a table grid_wanted, in which they have the
// mapped columns, their number from 1 as grid_row, and for an existing table their grid_mask.
func (l *layout) wanted() string {
	var columns, arrays, terms []string
	for i, c := range l.columns {
		cast := c.typ.cast
		if cast != "" {
			cast += c.modifier // rounded as the table would
		}
		columns = append(columns, fmt.Sprintf("c%d%s AS %s", i, cast, quote(c.name)))
		arrays, terms = append(arrays, fmt.Sprintf("$%d::%s", i+1, c.typ.array)), append(terms, fmt.Sprintf("c%d", i))
	}
	if l.existing != nil {
		columns, arrays, terms = append(columns, "grid_mask"), append(arrays, fmt.Sprintf("$%d::text[]", len(arrays)+1)), append(terms, "grid_mask")
	}
	return fmt.Sprintf("WITH grid_wanted AS (SELECT grid_row, %s FROM unnest(%s) WITH ORDINALITY AS x(%s, grid_row)) ",
		strings.Join(columns, ", "), strings.Join(arrays, ", "), strings.Join(terms, ", "))
}

// findHolders tells the bundles who holds the unique values that they want: another bundle, which
// they then need, or a row that stays, so that they are stuck. What it misses, the table refuses.
func (t *outcome) findHolders(s *session) error {
	indexes, err := pgtable.ReadUniqueIndexes(s.ctx, s.tx, t.oid)
	if err != nil {
		return err
	}
	for _, index := range indexes {
		err := s.selectText(t.holders(index), parameters(t.rows), func(row [][]byte) {
			n, _ := strconv.Atoi(string(row[0]))
			b := t.byRow[n-1]
			if holder := t.byKey[string(t.keyOf(row[1:]))]; holder != nil {
				b.needs = append(b.needs, holder)
			} else {
				b.stuck = true
			}
		})
		if err != nil && !forGood(err) {
			return err
		}
	}
	return nil
}

// holders returns a query for the number of each row and the key of the one that has its value
// in an index now. The terms of the index name columns without a table: they find the mapped ones
// in the wanted row, and all others further out, in the row that is there.
func (t *outcome) holders(index pgtable.UniqueIndex) string {
	var terms, equal []string
	for i, term := range index.Terms {
		terms, equal = append(terms, fmt.Sprintf("(%s) AS v%d", term, i)), append(equal, fmt.Sprintf("(%s) = want.v%d", term, i))
	}
	//nolint:unqueryvet // the columns are those that wanted has just named
	return t.wanted() + fmt.Sprintf(`SELECT w.grid_row, holder.* FROM grid_wanted w LEFT JOIN %[1]s there ON %[2]s,
		LATERAL (SELECT %[3]s FROM (SELECT w.*) x WHERE %[4]s) want,
		LATERAL (SELECT %[5]s FROM %[1]s t WHERE %[4]s AND %[6]s) holder`,
		t.table.quoted(), t.sameKey("there"), strings.Join(terms, ", "), index.Where, t.keySelection(), strings.Join(equal, " AND "))
}

// vacate has the rows give up the unique values that they are about to change, for spare ones, or
// with null for NULL where that is allowed. The rows are not deleted instead, which would take
// their further columns with them and whatever cascades. For the same reason a column that foreign
// keys refer to is left alone.
func (t *outcome) vacate(s *session, null bool) error {
	unique, err := pgtable.ReadUniqueColumns(s.ctx, s.tx, t.oid)
	if err != nil {
		return err
	}
	var set, changes []string
	for _, u := range unique {
		i := slices.IndexFunc(t.columns, func(c layoutColumn) bool { return c.name == u.Name })
		if i < 0 || t.isKey(i) || t.existing != nil && t.columns[i].catalog.AlwaysIdentity {
			continue
		}
		spare := "NULL"
		if u.NotNull || !null {
			if spare = t.spare(&t.columns[i]); spare == "" || u.Refers {
				continue
			}
		}
		name := quote(u.Name)
		differs := fmt.Sprintf("%s AND t.%s IS DISTINCT FROM w.%[2]s", t.sets(i), name)
		set = append(set, fmt.Sprintf("%s = CASE WHEN %s THEN (%s)::%s ELSE t.%[1]s END", name, differs, spare, u.Type))
		changes = append(changes, differs)
	}
	if len(set) == 0 {
		return nil
	}
	return runArrays(s, t.wanted()+fmt.Sprintf("UPDATE %s t SET %s FROM grid_wanted w WHERE %s AND (%s)",
		t.table.quoted(), strings.Join(set, ", "), t.sameKey("t"), strings.Join(changes, " OR ")), t.rows)
}

// spare returns an expression for a value that no row has or wants in a column, "" if its type has
// none. It stays close to the real ones, so that the usual checks let it pass.
func (t *outcome) spare(c *layoutColumn) string {
	const random = "gen_random_uuid()"
	above := fmt.Sprintf("greatest((SELECT max(%s) FROM %s), (SELECT max(%[1]s) FROM grid_wanted)) + w.grid_row", quote(c.name), t.table.quoted())
	switch c.typ.name {
	case "smallint", "integer", "bigint", "numeric", "double precision":
		return above
	case "date":
		return above + "::integer"
	case "timestamp with time zone", "timestamp without time zone":
		return above + " * interval '1 day'"
	case "text", "character varying":
		return "left(" + random + "::text, 8) || t." + quote(c.name)
	case "uuid":
		return random
	case "bytea":
		return "uuid_send(" + random + ")"
	case "boolean":
		return "false" // of a partial index that allows one row to be true
	}
	return ""
}
