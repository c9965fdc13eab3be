package postgres

import (
	"fmt"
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

// indexScope says which unique indexes count.
type indexScope bool

const allIndexes, onlyImmediate indexScope = false, true

// findHolders tells the bundles who holds the unique values that they want: another bundle, which
// they then need, or a row that stays, so that they are stuck. What it misses, the table refuses.
func (t *outcome) findHolders(s *session, scope indexScope) error {
	indexes, err := pgtable.ReadUniqueIndexes(s.ctx, s.tx, t.oid)
	if err != nil {
		return err
	}
	for _, index := range indexes {
		if scope == onlyImmediate && !index.Immediate {
			continue
		}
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
