package postgres

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/spacegrid/spacegrid/internal/connect/pgtable"
	"github.com/spacegrid/spacegrid/internal/encoding/columnrule"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

// A change may be older than a migration of its table. Only the reader can tell what became of the columns, and records
// that in the space's definition, with the version of the catalog that it has seen. A batch follows that record, and
// commits only if the tables still have those versions.

// outdatedQuery returns a table of $1 that does not have its version in $2, or an empty text. It also reports whether a
// table of $3 has a trigger, or one of $4 a rule, and reads overwrittenSetting.
// It hides its arrays from the planner as traitsStamp does.
var outdatedQuery = `SELECT coalesce(min(name), ''),
		` + pgtable.HasTriggersOrRules("$3", "$4") + `,
		coalesce(current_setting('` + overwrittenSetting + `', true), '')
	FROM unnest((SELECT $1::text[]), (SELECT $2::bigint[])) AS tables(name, version) WHERE version <> ` + pgtable.ColumnsVersion

// migrations has the record that a session follows for each table that it has written.
type migrations map[*layout]migration

type migration struct {
	version uint64              // 0 if there is no record
	columns []columnrule.Column // those that a migration concerns
	// triggered are the fields that the database sets although their columns have no default.
	triggered []string
	misnamed  bool // the layout does not follow the aliases of the space
}

// migrationOf returns the record of a step's table, which stays the same throughout the session.
func (o *orderedSession) migrationOf(s *step) migration {
	m, known := o.migrations[s.layout]
	if known || !s.layout.existing.ofReader || o.w.cfg.Definition == nil {
		return m
	}
	if def := o.w.cfg.Definition(s.change.Space); def != nil {
		m.version, m.misnamed = private.Space.ColumnRules(&def.Source).Version(), !o.w.followsAliases(s.layout, def)
		m.columns = private.Space.ColumnRules(&def.Source).All()
		for _, c := range m.columns {
			if c.Rules&columnrule.Computed != 0 && c.Rules&columnrule.Drawn == 0 && c.Default == nil {
				m.triggered = append(m.triggered, c.Field)
			}
		}
		m.columns = slices.DeleteFunc(m.columns, func(c columnrule.Column) bool {
			return c.Rules&(columnrule.Stale|columnrule.Held|columnrule.Forwarded|columnrule.Added) == 0
		})
	}
	if o.migrations == nil {
		o.migrations = migrations{}
	}
	o.migrations[s.layout] = m
	return m
}

// encodeMigrated is layout.encode for a table that may have been migrated. It also notes the fields without a column.
func (o *orderedSession) encodeMigrated(s *step, inserts bool) (*rowValues, error) {
	columns, current := o.migrationOf(s).columns, s
	if len(columns) > 0 {
		var err error
		if current, err = s.migrated(columns); err != nil {
			return nil, err
		}
	}
	row, why := s.layout.encode(current, inserts)
	if why != nil {
		return nil, why
	}
	if !o.migrationOf(s).misnamed { // otherwise the session starts over, with a layout that has the field
		o.noteUnmapped(current)
	}
	row.step, s.unmapped = s, current.unmapped
	for _, c := range columns { // an outdated value must not come along with a whole row
		at := slices.IndexFunc(s.layout.columns, func(x layoutColumn) bool { return x.field() == c.Field })
		if at >= 0 && c.Rules&columnrule.Stale != 0 && !inserts && !current.changes(c.Field) {
			row.mask[at] = 0
		}
	}
	for _, name := range o.migrationOf(s).triggered { // a write that leaves such a field out keeps its value
		at := slices.IndexFunc(s.layout.columns, func(x layoutColumn) bool { return x.field() == name })
		if _, given := msgp.Field(current.change.Value, name); at >= 0 && !given && !inserts {
			row.mask[at] = 0
		}
	}
	return row, nil
}

// migrated returns a copy of a step in which the fields of renamed columns have the new names. It refuses a step that
// changes a held field.
func (s *step) migrated(columns []columnrule.Column) (_ *step, err error) {
	next, change := *s, *s.change
	next.change = &change
	for _, c := range columns {
		switch {
		case c.Rules&columnrule.Held != 0 && s.changes(c.Field):
			return nil, &fault{c.Field, "the column was renamed, replaced or rewritten, and this write may rest on a value from before " +
				"(drop the letter, run spacegrid reader wait, and make the write again)"}
		case c.Rules&columnrule.Forwarded == 0:
			continue
		case !s.layout.existing.fields[c.NewName]:
			return nil, fmt.Errorf("postgres: column %s of table %s was renamed to %s, and the sink waits for its new settings", c.Field, s.layout.table, c.NewName)
		}
		for _, value := range []*[]byte{&change.Value, &change.Before, &next.before} {
			if *value, err = renameField(*value, c.Field, c.NewName); err != nil {
				return nil, &fault{c.Field, err.Error()}
			}
		}
	}
	return &next, nil
}

// changes reports whether a step gives a field another value.
func (s *step) changes(field string) bool {
	before := s.before
	if before == nil && s.kind != stepCreate {
		before = s.change.Before
	}
	old, _ := msgp.Field(before, field)
	now, _ := msgp.Field(s.change.Value, field)
	return !bytes.Equal(old, now)
}

func renameField(fields []byte, from, to string) ([]byte, error) {
	value, found := msgp.Field(fields, from)
	if !found {
		return fields, nil
	}
	without, err := msgp.UnsetField(nil, fields, from)
	if err != nil {
		return nil, err
	}
	return msgp.SetField(nil, without, to, value)
}

// checkMigrations fails if the reader has not seen the present columns of a table that the session has written. It
// comes last, because only the locks of the writes keep a migration out. It also fails for a trigger or a rule that has
// appeared since checkTraits, because the reader learns of those when the sink reads the catalog again.
func (o *orderedSession) checkMigrations() error {
	var names []string
	var versions []int64
	for l, m := range o.migrations {
		if m.misnamed {
			return &SchemaError{Table: l.table.String(), Problem: "a column has been renamed", Hint: "the sink reads it again and retries", Err: errAltered}
		}
		if m.version != 0 {
			names, versions = append(names, l.table.quoted()), append(versions, int64(m.version))
		}
	}
	if len(names) == 0 {
		return nil
	}
	var family, roots []uint32
	for _, l := range o.layouts() {
		if !l.traits.triggers {
			family, roots = append(family, l.traits.family...), append(roots, l.oid)
		}
	}
	var outdated string
	var triggered bool
	switch err := o.tx.QueryRow(o.ctx, outdatedQuery, names, versions, family, roots).Scan(&outdated, &triggered, &o.overwritten); {
	case err != nil:
		return err
	case triggered:
		return &SchemaError{Table: "of the writer", Problem: "a mapped table has got a trigger or a rule", Hint: "the sink reads it again and retries", Err: errAltered}
	case outdated == "":
		return nil
	}
	return fmt.Errorf("postgres: table %s has been altered, and the sink waits until its reader has followed that (spacegrid reader status %s)", outdated, o.w.cfg.Name)
}
