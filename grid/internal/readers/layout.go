package readers

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/entry/declared"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

// observedLayouts are the layouts of a reader's tables, as a read that began at some time found them.
type observedLayouts struct {
	layouts []source.Layout // nil if the read failed
	began   time.Time
}

// tableRecord is what a host has last made of a table's layout. Comparing it with the current one tells
// a change of the table from a difference that the user has chosen for the space.
type tableRecord struct {
	fields []space.Field // as the source declared them
	// columns has the number of each column that entries may have as a field, and unfilled those that
	// they may still lack. Both are kept only for a table that the grid owns.
	columns  map[string]int
	unfilled []string

	layout *source.Layout // the current one, or nil; not stored
}

func readLayouts(ctx context.Context, db *database) (o observedLayouts, err error) {
	o.began = time.Now()
	layouts, err := db.Layouts(ctx)
	if err == nil {
		o.layouts = layouts
	}
	return o, err
}

// differ reports whether a table that can be read has other columns than it had earlier.
func (o *observedLayouts) differ(earlier *observedLayouts) bool {
	for i := range o.layouts {
		var old source.Layout
		if earlier.layouts != nil {
			old = earlier.layouts[i]
		}
		if l := &o.layouts[i]; l.Columns != nil && (!slices.Equal(l.Columns, old.Columns) || !slices.Equal(l.Fields, old.Fields) || l.Version != old.Version) {
			return true
		}
	}
	return false
}

// adoptLayouts brings the declared fields of the spaces up to date with their tables, and records which
// columns have to be filled. If the database is away it does nothing, and a later probe ends the attempt.
func (r *run) adoptLayouts(ctx context.Context, db *database, w *writer) error {
	seen, err := readLayouts(ctx, db)
	if r.progress.observe(seen, true); err != nil {
		r.log.Debug("the tables' columns are not known yet", "err", err)
	}
	for i := range seen.layouts {
		l, id := &seen.layouts[i], w.spaces[i]
		if l.Columns == nil {
			continue
		}
		old := w.records[id]
		next := old.next(l, db.tables[i].Owner)
		level := r.router.State().Level
		if warning := declared.TooWide(db.tables[i].Name, next.fields, level); warning != "" {
			r.log.Warn("a space lacks the fields of its table", "hint", warning)
		}
		next.fields = declared.SQLAtLevel(declared.FitDerived(next.fields, level), level)
		r.warnOfSQLTypes(id, next.fields)
		if w.records[id] = next; old != nil {
			if slices.Equal(old.fields, next.fields) && maps.Equal(old.columns, next.columns) {
				continue
			}
			if err := r.declare(ctx, id, old.fields, next.fields); err != nil {
				return err
			}
		}
		if err := w.storeRecord(ctx, id); err != nil {
			return err
		}
	}
	return nil
}

// next returns the record for a new layout. t is nil for a table that has none yet.
func (t *tableRecord) next(l *source.Layout, owner source.Owner) *tableRecord {
	next := &tableRecord{fields: l.Fields, columns: map[string]int{}, layout: l}
	if owner != source.OwnerGrid {
		return next
	}
	if t != nil {
		maps.Copy(next.columns, t.columns)
		next.unfilled = slices.Clone(t.unfilled)
	}
	for _, c := range l.Columns {
		if !c.Mapped {
			continue
		}
		if _, known := next.columns[c.Name]; !known && t != nil {
			next.unfilled = append(next.unfilled, c.Name)
		}
		next.columns[c.Name] = c.Number
	}
	return next
}

// declare makes the changes between two derived lists of fields in a space's definition.
func (r *run) declare(ctx context.Context, id space.ID, before, after []space.Field) error {
	state := r.router.State()
	def, ok := state.SpaceByID(id)
	if !ok {
		return nil
	}
	c := alteration(def, before, after)
	if len(c.AddFields)+len(c.DropFields) == 0 {
		return nil
	}
	c.AddFields = declared.AtLevel(c.AddFields, state.Level)
	_, err := r.router.Control(ctx, c)
	if refused, ok := errors.AsType[*cluster.Error](err); ok && refused.Code == cluster.CodeInvalid {
		r.progress.setMigrateIssue(fmt.Sprintf("the fields of space %s do not match its table, so declare them with spacegrid space alter: %v", def.Name, err))
		return nil
	}
	return err
}

// alteration is a three-way merge of declared fields. It leaves alone a field that the space declares
// with another type than the source did, and adds none to a space that declares only some.
func alteration(def *space.Definition, before, after []space.Field) *cluster.AlterSpace {
	find := func(fields []space.Field, path string) *space.Field {
		if i := slices.IndexFunc(fields, func(f space.Field) bool { return f.Path == path }); i >= 0 {
			return &fields[i]
		}
		return nil
	}
	if len(before)+len(def.Fields) == 0 && len(after) > space.MaxFields { // the table had too many columns for an earlier level
		return &cluster.AlterSpace{Space: def.ID, AddFields: after}
	}
	c, complete := &cluster.AlterSpace{Space: def.ID}, len(before) > 0
	for _, old := range before {
		have, now := find(def.Fields, old.Path), find(after, old.Path)
		switch {
		case have == nil:
			complete = complete && now == nil
		case have.Type != old.Type:
		case now == nil && len(after) > 0: // a table with too many columns declares none
			c.DropFields = append(c.DropFields, old.Path)
		case now != nil && *now != old && followedField(def, *have, old, *now) != *have:
			c.AddFields = append(c.AddFields, followedField(def, *have, old, *now))
		}
	}
	for _, now := range after {
		if complete && find(before, now.Path) == nil && find(def.Fields, now.Path) == nil {
			if !private.Space.HasColumns(def) {
				now.Column = ""
			}
			c.AddFields = append(c.AddFields, now)
		}
	}
	return c
}

func (w *writer) recordKey(id space.ID) []byte {
	return w.stateKey(0, fmt.Sprintf("/%s/%d", kindTable, id))
}

func (w *writer) storeRecord(ctx context.Context, id space.ID) error {
	t := w.records[id]
	columns, unfilled := map[string]any{}, map[string]any{}
	for name, number := range t.columns {
		columns[name] = uint64(number)
	}
	for _, name := range t.unfilled {
		unfilled[name] = true
	}
	fields := space.AppendDefinition(nil, &space.Definition{Name: kindTable, Shape: space.ShapeFields, Fields: t.fields})
	b := w.newBatch()
	b.add(0, space.Op{
		Code: space.OpPutRow, Space: w.state, Kind: space.KindFields, Key: w.recordKey(id),
		Value: w.encode(map[string]any{"kind": kindTable, "space_id": uint64(id), "fields": fields, "columns": columns, "unfilled": unfilled}),
	})
	_, err := w.commit(ctx, b, unchanged)
	return err
}

func decodeRecord(value []byte) (*tableRecord, error) {
	encoded, _, _ := msgp.ReadBytes(field(value, "fields"))
	def, err := space.DecodeDefinition(encoded)
	t := &tableRecord{fields: def.Fields, columns: map[string]int{}}
	for name, number := range msgp.EachField(field(value, "columns")) {
		n, _, _ := msgp.ReadUint(number)
		t.columns[string(name)] = int(n)
	}
	for name := range msgp.EachField(field(value, "unfilled")) {
		t.unfilled = append(t.unfilled, string(name))
	}
	return t, err
}
