package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/pgtable"
	"github.com/spacegrid/spacegrid/internal/encoding/counter"
)

// tableFacts is what bind needs besides the description of a table.
type tableFacts struct {
	role      string
	canDelete bool
	collated  []string // the columns with a nondeterministic collation
}

// existingTable is the part of a layout that only a mapping with Existing has. Such a table has no
// columns of the sink, so rows are found by their keys alone. Values are sent in text form.
type existingTable struct {
	mapping *Mapping
	codec   *pgtable.Codec // of the key columns; nil until the catalog has been read
	stamp   string         // the result of catalogStamp at that time
	// ofReader says that a reader loads the table. fields has the names of the fields that are written or computed.
	ofReader bool
	fields   map[string]bool
	spelling keySpelling
	// space may be nil. Its aliases give aliased, which has the fields of those columnNames that are not their own.
	space       *space.Definition
	columnNames []string
	aliased     map[string]string
	bounds      []counter.Bound
}

// problemList collects what is wrong with one table, so that a single error tells all of it.
type problemList struct{ problems, hints []string }

func (p *problemList) add(problem, hint string) {
	p.problems = append(p.problems, problem)
	if hint != "" && !slices.Contains(p.hints, hint) {
		p.hints = append(p.hints, hint)
	}
}

func (p *problemList) err(table tableName) error {
	if len(p.problems) == 0 {
		return nil
	}
	return &SchemaError{Table: table.String(), Problem: strings.Join(p.problems, "; "), Hint: strings.Join(p.hints, "; ")}
}

// joinErrors is errors.Join on one line, for the status of a sink.
func joinErrors(first, second error) error {
	if first == nil || second == nil {
		return cmp.Or(first, second)
	}
	return fmt.Errorf("%w; %w", first, second)
}

// bind completes the layout of an existing table from the catalog. It fails with a *SchemaError that
// lists all that is wrong.
func (l *layout) bind(ctx context.Context, tx pgx.Tx, readOnly bool) error {
	x, m := l.existing, l.existing.mapping
	var facts tableFacts
	if err := tx.QueryRow(ctx, pgtable.WriteFactsQuery, l.table.quoted()).Scan(&x.stamp, &facts.role, &facts.canDelete, &facts.collated); err != nil {
		return err
	}
	t, err := pgtable.Describe(ctx, tx, l.table.quoted())
	switch {
	case errors.Is(err, pgtable.ErrNoTable):
		return &SchemaError{Table: l.table.String(), Problem: "it does not exist", Hint: "create it, or correct its name, which is case-sensitive"}
	case err != nil:
		return err
	case t.Kind != 'r' && t.Kind != 'p':
		return &SchemaError{Table: l.table.String(), Problem: "it is a view or a foreign table", Hint: "map a table of this database"}
	}
	var wrong problemList
	key := l.chooseKey(t, &wrong)
	identifying := slices.Clone(key)
	if m.Routing != "" && !slices.Contains(key, m.Routing) {
		identifying = append(identifying, m.Routing)
	}
	x.bindAliases(t)
	l.bindColumns(t, identifying, &wrong)
	for _, name := range m.sqlColumns { // a renamed one must not lose its protection
		if t.Column(name) == nil {
			wrong.add("sql_columns lists "+name+", which is no column", "correct the setting with spacegrid reader alter, or give the column its name back")
		}
	}
	l.bindCounters(&wrong)
	if !readOnly {
		l.checkPrivileges(t, &facts, &wrong)
	}
	if err := wrong.err(l.table); err != nil {
		return err
	}
	for i, c := range l.columns {
		if slices.Contains(key, c.name) {
			l.keys = append(l.keys, i)
		}
	}
	if x.codec, err = pgtable.NewCodec(t, pgtable.Options{Key: key, Routing: m.Routing, Columns: key}); err != nil {
		return err
	}
	l.oid, x.spelling = t.OID, spellingOf(x.codec, facts.collated)
	return nil
}

// chooseKey returns the key columns: those of the mapping, or else the table's own.
func (l *layout) chooseKey(t *pgtable.Table, wrong *problemList) []string {
	key := slices.Clone(l.existing.mapping.Key)
	if c := l.keyColumn(); c != nil {
		key = append(key, c.name)
	}
	switch {
	case len(key) == 0 && t.Key() == nil:
		wrong.add("it has no primary key", "add a primary key, or set key in the mapping to the columns of a unique index")
	case len(key) == 0:
		key = t.Key()
	case !t.Unique(key) && !slices.ContainsFunc(key, func(name string) bool { return t.Column(name) == nil }):
		wrong.add("no unique index covers the key "+strings.Join(key, ", "),
			fmt.Sprintf("run: CREATE UNIQUE INDEX ON %s (%s)", t.SQL(), quoteList(key)))
	}
	return key
}

// bindColumns replaces l.columns, which are those that the mapping lists, by those that are written.
func (l *layout) bindColumns(t *pgtable.Table, identifying []string, wrong *problemList) {
	listed := l.columns
	if len(listed) == 0 {
		for _, c := range t.Columns {
			listed = append(listed, layoutColumn{name: c.Name, path: []string{c.Name}})
		}
	}
	for _, name := range identifying {
		if !slices.ContainsFunc(listed, func(c layoutColumn) bool { return c.name == name }) {
			listed = append(listed, layoutColumn{name: name, path: []string{name}})
		}
	}
	l.columns, l.existing.fields = nil, map[string]bool{}
	for _, c := range listed {
		c.catalog = t.Column(c.name)
		if field, renamed := l.existing.aliased[c.name]; renamed {
			c.path = []string{field}
		}
		if slices.Contains(identifying, c.name) {
			c.source = fromKey
		}
		switch {
		case c.source != fromKey && slices.Contains(l.existing.mapping.omit, c.name):
			continue
		case l.existing.ofReader && c.source != fromKey && (c.catalog == nil || !c.catalog.Type.Supported()):
			continue // the table has been altered, and writes of that field give a warning
		case c.catalog == nil:
			wrong.add(fmt.Sprintf("it has no column %s", c.name), "correct the names in the mapping, which are case-sensitive")
		case c.catalog.Generated && c.source == fromKey:
			wrong.add(fmt.Sprintf("key column %s is generated", c.name), "set key in the mapping to the columns of another unique index")
		case c.catalog.Generated:
		case !c.catalog.Type.Supported():
			wrong.add(fmt.Sprintf("column %s has the type %s, which has no mapping", c.name, c.catalog.Type.Name), "list the other columns in the mapping")
		default:
			cast := c.catalog.Type.Cast
			c.typ = &columnType{name: cast, oid: pgtype.TextOID, array: "text[]", cast: "::" + cast}
			l.columns = append(l.columns, c)
		}
		if len(c.path) > 0 {
			l.existing.fields[c.path[0]] = true
		}
	}
}

func (l *layout) checkPrivileges(t *pgtable.Table, facts *tableFacts, wrong *problemList) {
	var missing []string
	need := func(privilege string, has bool) {
		if !has && !slices.Contains(missing, privilege) {
			missing = append(missing, privilege)
		}
	}
	for _, c := range l.columns {
		need("SELECT", c.catalog.CanSelect)
		need("INSERT", c.catalog.CanInsert)
		need("UPDATE", c.catalog.CanUpdate)
	}
	need("DELETE", facts.canDelete || l.keeps && len(l.causes) == 0)
	if list := strings.Join(missing, ", "); list != "" {
		wrong.add(fmt.Sprintf("role %s lacks the privileges %s", facts.role, list), fmt.Sprintf("run: GRANT %s ON %s TO %s", list, t.SQL(), facts.role))
	}
}

// checkUnaltered fails with a *SchemaError if the table's columns have changed since bind. The next
// call then reads the catalog again, so no row is written by an outdated description. It also finds
// out whether the table may skip rows.
func (set *rowSet) checkUnaltered(s *session) error {
	if set.existing == nil {
		return nil
	}
	var stamp string
	err := s.tx.QueryRow(s.ctx, pgtable.WriteCheckQuery, set.table.quoted()).Scan(&stamp, &set.skips.policies, &set.skips.triggers)
	if err != nil || stamp == set.existing.stamp {
		return err
	}
	return &SchemaError{Table: set.table.String(), Problem: "its columns have changed", Hint: "the sink reads them again and retries"}
}

func quoteList(names []string) string {
	quoted := make([]string, len(names))
	for i, name := range names {
		quoted[i] = quote(name)
	}
	return strings.Join(quoted, ", ")
}
