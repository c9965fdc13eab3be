package postgres

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// In a table that the grid owns, an update overwrites what another writer has put into a column. The UPDATE itself detects
// that, by comparing the row with the value that the change has replaced. RETURNING cannot see the old row before
// PostgreSQL 18, so the statement notes the row in a setting that is local to the transaction. A savepoint's rollback undoes
// the note, and the last query of the batch reads it. That takes no further look-up and no round trip.

const (
	// overwrittenSetting has the table's OID, the position of the column and the key of the last such row, with spaces between.
	overwrittenSetting = "spacegrid.overwritten"
	// overwrittenNotice is how long the warning about a table outlasts its last such row.
	overwrittenNotice = time.Hour
)

// compareOverwritten makes an update compare those of its columns whose former text in the row is certain.
func (o *orderedSession) compareOverwritten(r *rowValues) {
	s, l := r.step, r.step.layout
	if m := o.migrationOf(s); s.kind != stepUpdate || m.version == 0 || len(m.columns) > 0 || l.existing.mapping.shared || l.traits.triggers {
		return
	}
	for i := range l.columns {
		c := &l.columns[i]
		if r.mask[i] != setsColumn || l.isKey(i) || l.traits.refers && l.traits.constrains(c.name) { // the sink's own cascades change those
			continue
		}
		value, given := msgp.Field(s.before, c.field())
		text, certain := c.catalog.Type.CastToText(value)
		if certain && (given || !c.catalog.Default) {
			r.compare(i, text)
		}
	}
}

// notingOverwritten returns an SQL expression for the new value of a column, which notes the row unless it has the replaced one.
func (l *layout) notingOverwritten(column int, value string) string {
	keys := make([]string, len(l.keys))
	for i, k := range l.keys {
		keys[i] = "t." + quote(l.columns[k].name)
	}
	return fmt.Sprintf(`CASE WHEN t.%s::text COLLATE "C" IS NOT DISTINCT FROM w.grid_replaced_%d THEN %s
		WHEN set_config('%s', '%d %[2]d ' || concat_ws(', ', %[6]s), true) IS NOT NULL THEN %[3]s END`,
		quote(l.columns[column].name), column, value, overwrittenSetting, l.oid, strings.Join(keys, ", "))
}

// reportOverwritten warns of the row that a committed transaction has noted, if there is one.
func (o *orderedSession) reportOverwritten() {
	table, rest, _ := strings.Cut(o.overwritten, " ")
	position, key, noted := strings.Cut(rest, " ")
	if !noted {
		return
	}
	column, _ := strconv.ParseUint(position, 10, 16)
	for _, l := range o.layouts() {
		if strconv.FormatUint(uint64(l.oid), 10) != table || int(column) >= len(l.columns) {
			continue
		}
		row := overwrittenRow{l.columns[column].name, key, time.Now()}
		if o.w.overwritten.add(l.table.String(), row) {
			o.w.log.Warn("postgres: the sink has overwritten what another writer had put into a row", "sink", o.w.cfg.Name, "table", l.table.String(), "column", row.column, "key", key)
		}
	}
}

// overwrittenRows has the last such row of each mapped table.
type overwrittenRows struct {
	mu      sync.Mutex
	byTable map[string]overwrittenRow
}

type overwrittenRow struct {
	column, key string
	at          time.Time
}

// add reports whether the table had no warning.
func (x *overwrittenRows) add(table string, row overwrittenRow) (first bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.byTable == nil {
		x.byTable = map[string]overwrittenRow{}
	}
	first, x.byTable[table] = row.at.Sub(x.byTable[table].at) > overwrittenNotice, row
	return first
}

func (x *overwrittenRows) warnings(now time.Time) (all []string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, table := range slices.Sorted(maps.Keys(x.byTable)) {
		if row := x.byTable[table]; now.Sub(row.at) <= overwrittenNotice {
			all = append(all, fmt.Sprintf("the grid has overwritten what another writer had put into table %s, last in column %s of row %.64q at %s "+
				"(check those rows; if SQL writes them too, make the table shared, and a column to which both add a counter)",
				table, row.column, row.key, row.at.UTC().Format(time.RFC3339)))
		}
	}
	return all
}
