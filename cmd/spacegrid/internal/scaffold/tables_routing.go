package scaffold

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/internal/connect/pgtable"
	"github.com/spacegrid/spacegrid/internal/connect/source"
)

// RoutedTables is [ForTables] with the tag option routing on a column, in each table that can be routed by it. Its Advice says
// which tables cannot, and which constraints still span partitions. It fails if no table can.
func RoutedTables(described []pgtable.StructTable, owner source.Owner, column string) (*Tables, error) {
	app := selectTables(described, owner)
	for _, t := range app.tables {
		if t.WhyNoRouting(column) == "" {
			t.routing = column
		}
	}
	for _, t := range app.tables {
		if t.routing != "" && t.isRoot() && app.routedChildOf(t) != nil {
			t.routing = ""
		}
	}
	var reasons []string
	for _, t := range app.tables {
		if t.routing != "" {
			app.adviseOnConstraints(t)
			continue
		}
		if child := app.routedChildOf(t); child != nil {
			app.advisef(t, "Table %s needs no routing: column %s of table %s refers to its key, so each row shares the partition of its children.", t.Name, column, child.Name)
			continue
		}
		app.advisef(t, "Table %s is not routed: %s.", t.Name, t.WhyNoRouting(column))
		reasons = append(reasons, t.Name+": "+t.WhyNoRouting(column))
	}
	if len(reasons) > 0 && len(reasons) == len(app.tables) {
		return nil, fmt.Errorf("no table can be routed by %s:\n  %s", column, strings.Join(reasons, "\n  "))
	}
	app.describeTables()
	return app, nil
}

// AdviseOnValues adds advice on the rows whose routing value cannot be a {tag}. It scans the tables that are routed by a text.
func (app *Tables) AdviseOnValues(ctx context.Context, dsn string) {
	for _, t := range app.tables {
		if t.routing == "" {
			continue
		}
		switch found, err := t.CountUntaggable(ctx, dsn, t.routing); {
		case err != nil:
			app.Advice = append(app.Advice, fmt.Sprintf("Table %s could not be searched for rows whose %s is empty or contains }, which would be left out: %v", t.Name, t.routing, err))
		case found.Rows > 0:
			app.Advice = append(app.Advice, fmt.Sprintf("Table %s has rows whose %s is empty or contains }: %d, with values such as %q. Correct them, or they "+
				"are left out, and only the database can check the table's unique values and the deletes of its parents.", t.Name, t.routing, found.Rows, found.Values))
		}
	}
}

// isRoot reports whether the routing column is the whole key, and refers to no other table. With a foreign key, the tag would
// keep the search of the parent's removal in one partition.
func (t *table) isRoot() bool {
	return len(t.Key) == 1 && !slices.ContainsFunc(t.ForeignKeys, func(k pgtable.ForeignKeyFacts) bool { return slices.Contains(k.Columns, t.routing) })
}

// routedChildOf returns a table whose routing column refers to the whole key of a parent, or nil.
func (app *Tables) routedChildOf(parent *table) *table {
	for _, t := range app.tables {
		if slices.ContainsFunc(t.ForeignKeys, func(k pgtable.ForeignKeyFacts) bool { return k.Parent == parent.OID && t.staysInPartition(&k, parent) }) {
			return t
		}
	}
	return nil
}

// staysInPartition reports whether a foreign key leads from the routing column to the value that selects the parent's partition. A
// key without a {tag} lies in the partition that it would select as one.
func (t *table) staysInPartition(k *pgtable.ForeignKeyFacts, parent *table) bool {
	at := slices.Index(k.Columns, t.routing)
	if at < 0 {
		return false
	}
	return k.ParentColumns[at] == parent.routing || len(k.Columns) == 1 && slices.Equal(k.ParentColumns, parent.Key)
}

// adviseOnConstraints names the constraints of a routed table whose checks use other partitions.
func (app *Tables) adviseOnConstraints(t *table) {
	for _, x := range t.Indexes {
		if x.Unique && !slices.Contains(x.Columns, t.routing) {
			app.advisef(t, "The unique index %s of table %s lacks column %s, so a write of such a value uses a second partition.", x.Name, t.Name, t.routing)
		}
	}
	for i := range t.ForeignKeys {
		k := &t.ForeignKeys[i]
		if at := slices.IndexFunc(app.tables, func(p *table) bool { return p.OID == k.Parent }); at >= 0 && !t.staysInPartition(k, app.tables[at]) {
			app.advisef(t, "The foreign key %s of table %s may lead to another partition, since column %s does not select that of table %s.", k.Name, t.Name, t.routing, app.tables[at].Name)
		}
	}
}

// referredKey returns the key columns in the order in which the tags of a foreign key count them: the routing column comes first.
func (t *table) referredKey() []string {
	at := slices.Index(t.Key, t.routing)
	if at < 0 {
		return t.Key
	}
	return slices.Concat(t.Key[at:at+1], t.Key[:at], t.Key[at+1:])
}
