package postgres

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/internal/connect/pgtable"
	reader "github.com/spacegrid/spacegrid/internal/connect/source"
)

// An update sets only the changed columns, so it does not restore a reference that a cascade has cleared and that it repeats
// beside them. If the parent is gone, the cascade is right. If it is back, the write may have meant it, and is refused.

// namedAmongQuery returns those of the keys $3 of a space that are named for the reason $1.
const namedAmongQuery = `SELECT ARRAY(SELECT key FROM %s.stage WHERE sink = %s AND partition = -1 AND build = $1::bigint AND space = $2::integer AND key = ANY ($3::bytea[]))`

// besideWrites are the updates since the last delete that keep a reference, and set other columns.
type besideWrites struct {
	steps map[rowID]*step
	// afterDelete says that a delete of the same run precedes them, whose cascade is not recorded yet.
	afterDelete bool
}

// note records an update that sets columns. It replaces an earlier one of its row.
func (b *besideWrites) note(s *step) {
	l := s.layout
	if b.steps[s.row()] == nil && (!s.mayRefer() || slices.ContainsFunc(l.traits.nulled, func(name string) bool { return s.changes(l.existing.fieldOfColumn(name)) })) {
		return
	}
	if b.steps == nil {
		b.steps = map[rowID]*step{}
	}
	b.steps[s.row()] = s
}

// checkBeside refuses a write whose row has lost to a cascade a reference that its entry has, and whose parent exists again.
func (o *orderedSession) checkBeside(b besideWrites) (err error) {
	steps := slices.Collect(maps.Values(b.steps))
	if !b.afterDelete {
		if steps, err = o.reachedEarlier(steps); err != nil {
			return err
		}
	}
	found, err := o.probeWhere(steps, false, (*layout).keepsReferences)
	if err != nil {
		return err
	}
	for _, s := range steps {
		if !found[s.row()].outside || !s.mayRefer() {
			continue
		}
		for _, k := range o.clearingKeys(s.layout) {
			switch lost, err := o.lostToReplacedParent(s, k); {
			case err != nil:
				return &stepError{s, 1, err}
			case lost:
				return &stepError{s, 1, errReferenceCleared}
			}
		}
	}
	return nil
}

// reachedEarlier returns the steps whose entries have yet to follow a cascade of an earlier run.
func (o *orderedSession) reachedEarlier(steps []*step) (reached []*step, _ error) {
	keys := map[*layout][][]byte{}
	for _, s := range steps {
		keys[s.layout] = append(keys[s.layout], s.change.Key)
	}
	named := map[rowID]bool{}
	for l, asked := range keys {
		var found [][]byte
		err := o.tx.QueryRow(o.ctx, fmt.Sprintf(namedAmongQuery, o.sql.schema, o.sql.sink),
			int64(reader.NamedCascade), reader.NamedSpace(l.existing.mapping.Space), asked).Scan(&found)
		if err != nil {
			return nil, err
		}
		for _, key := range found {
			named[rowID{l, string(key)}] = true
		}
	}
	return slices.DeleteFunc(steps, func(s *step) bool { return !named[s.row()] }), nil
}

// clearingKeys returns the foreign keys of a table whose columns the sink's deletes can set.
func (o *orderedSession) clearingKeys(l *layout) (keys []*pgtable.ForeignKeyFacts) {
	for _, from := range o.layouts() {
		for i := range from.traits.paths {
			if p := &from.traits.paths[i]; p.to == l && !p.deletes() && !slices.Contains(keys, p.last()) {
				keys = append(keys, p.last())
			}
		}
	}
	return keys
}

// lostToReplacedParent reports whether the row of a step lacks its entry's reference by a foreign key, although that parent exists.
func (o *orderedSession) lostToReplacedParent(s *step, k *pgtable.ForeignKeyFacts) (bool, error) {
	row, err := o.encodeMigrated(&step{item: s.item, kind: stepUpsert, layout: s.layout}, false)
	if err != nil {
		return false, err
	}
	var params [][]byte
	var terms []string
	for i, name := range k.Columns {
		at := slices.IndexFunc(s.layout.columns, func(c layoutColumn) bool { return c.name == name })
		if at < 0 || row.values[at] == nil {
			return false, nil
		}
		params = append(params, row.values[at])
		terms = append(terms, fmt.Sprintf("t.%s = $%d::text::%s", quote(k.ParentColumns[i]), i+1, s.layout.columns[at].catalog.Type.Cast))
	}
	if lost, err := o.rowDiffers(row, func(c *layoutColumn) bool { return slices.Contains(k.Columns, c.name) }); err != nil || !lost {
		return false, err
	}
	var parent string
	if err := o.tx.QueryRow(o.ctx, "SELECT $1::oid::regclass::text", k.Parent).Scan(&parent); err != nil {
		return false, err
	}
	tag, err := o.tx.Conn().PgConn().ExecParams(o.ctx, "SELECT FROM "+parent+" t WHERE "+strings.Join(terms, " AND "), params, nil, nil, nil).Close()
	return tag.RowsAffected() > 0, err
}
