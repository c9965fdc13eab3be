package readers

import (
	"fmt"
	"maps"
	"slices"

	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/encoding/columnrule"
)

// maxRenamed limits the former names of columns that a space refuses. Beyond it, those of finished migrations are forgotten.
const maxRenamed = 16

// anyField stands for all fields in the result of a sample, if a resync keeps the rows from being compared.
const anyField = ""

// columnsRecord is what a host has last seen of a table that the grid owns, and what migrations have left to do. It is
// pure, and is stored before the space's definition is derived from it. Fields always have the names of their columns.
type columnsRecord struct {
	Table source.OwnedTable `json:"table"`
	// Reread names the fields that all entries have yet to get from their rows.
	Reread []string `json:"reread,omitempty"`
	// Stale, Held and Forwarded name the fields that have the columnrule.Rules of that name until then.
	Stale     []string `json:"stale,omitempty"`
	Held      []string `json:"held,omitempty"`
	Forwarded []string `json:"forwarded,omitempty"`
	// Added names the fields that have columnrule.Added until their fill has ended.
	Added []string `json:"added,omitempty"`
	// Renamed maps former names of columns to the present ones.
	Renamed map[string]string `json:"renamed,omitempty"`
}

func (r *columnsRecord) clone() *columnsRecord {
	next := &columnsRecord{
		Table: r.Table, Reread: slices.Clone(r.Reread), Stale: slices.Clone(r.Stale), Held: slices.Clone(r.Held),
		Forwarded: slices.Clone(r.Forwarded), Added: slices.Clone(r.Added), Renamed: map[string]string{},
	}
	maps.Copy(next.Renamed, r.Renamed)
	return next
}

func columnNamed(t *source.OwnedTable, name string) *source.OwnedColumn {
	if at := slices.IndexFunc(t.Columns, func(c source.OwnedColumn) bool { return c.Name == name }); at >= 0 {
		return &t.Columns[at]
	}
	return nil
}

func columnNumbered(t *source.OwnedTable, number int) *source.OwnedColumn {
	if at := slices.IndexFunc(t.Columns, func(c source.OwnedColumn) bool { return c.Number == number }); at >= 0 {
		return &t.Columns[at]
	}
	return nil
}

// next returns the record for a new state of the table. doubtful names the columns that were rewritten to a type that
// holds all their values, so that only the rows can tell whether the values are the same. It fails for a listed column
// that was renamed. The columns of another table, as after a dump and restore, are taken to be those of the same names,
// and it fails if that table lacks one.
func (r *columnsRecord) next(now *source.OwnedTable, widens func(wide, narrow string) bool) (next *columnsRecord, doubtful []string, err error) {
	if lost := r.lostIn(now); lost != nil {
		return nil, nil, fmt.Errorf("it %s %q, as in the restore of an older dump, so the sink waits and the entries keep their "+
			"values; repeat the migrations that have added or renamed them, or add them and then drop them", source.LostColumns, lost)
	}
	next = r.clone()
	next.Table = *now
	for i := 0; now.Identity == r.Table.Identity && i < len(r.Table.Columns); i++ {
		old := &r.Table.Columns[i]
		if !old.Mapped {
			continue
		}
		same, named := columnNumbered(now, old.Number), columnNamed(now, old.Name)
		switch {
		case named != nil && named != same:
			next.replace(old.Name)
		case named == nil && same != nil && slices.Contains(now.Missing, old.Name):
			return nil, nil, fmt.Errorf("column %s was renamed to %s, so the sink waits; rename it back, or give the reader the new name (spacegrid reader alter)", old.Name, same.Name)
		case named == nil && same != nil && same.Mapped:
			taken := columnNamed(&r.Table, same.Name)
			next.rename(old.Name, same.Name, taken != nil && taken.Mapped)
		}
		if same == nil || !same.Mapped {
			continue
		}
		rewritten := now.Storage != r.Table.Storage && same.Version != old.Version
		switch {
		case rewritten && !widens(same.Type, old.Type):
			next.replace(same.Name)
		case rewritten:
			doubtful, next.Reread = append(doubtful, same.Name), including(next.Reread, same.Name)
		case !widens(same.Type, old.Type), slices.ContainsFunc(old.Labels, func(l string) bool { return !slices.Contains(same.Labels, l) }):
			next.Reread = including(next.Reread, same.Name)
		}
	}
	next.forgetGone()
	return next, doubtful, nil
}

// lostIn returns the mapped columns that another table lacks. The entries may have the only copy of their values, and a
// resync would clear a column that has its former name again.
func (r *columnsRecord) lostIn(now *source.OwnedTable) (names []string) {
	for i := 0; now.Identity != r.Table.Identity && i < len(r.Table.Columns); i++ {
		if c := &r.Table.Columns[i]; c.Mapped && columnNamed(now, c.Name) == nil {
			names = append(names, c.Name)
		}
	}
	return names
}

// noteAdded records the mapped columns that an earlier state of the table lacks, also under another name.
func (r *columnsRecord) noteAdded(before *source.OwnedTable) {
	for i := range r.Table.Columns {
		c := &r.Table.Columns[i]
		known := slices.ContainsFunc(before.Columns, func(old source.OwnedColumn) bool {
			return old.Mapped && (old.Name == c.Name || old.Number == c.Number && before.Identity == r.Table.Identity)
		})
		if c.Mapped && !known {
			r.Added = including(r.Added, c.Name)
		}
	}
}

// replace records that the values of a field are no longer those of its column.
func (r *columnsRecord) replace(name string) {
	r.Reread, r.Stale, r.Held = including(r.Reread, name), including(r.Stale, name), including(r.Held, name)
	for former, present := range r.Renamed {
		if present == name && slices.Contains(r.Forwarded, former) {
			r.Forwarded, r.Held = excluding(r.Forwarded, former), including(r.Held, former)
		}
	}
}

// rename records that a column has another name. taken says that entries have a field of that name from another column.
// Changes of the old field are forwarded only if nothing else has happened to the two fields.
func (r *columnsRecord) rename(from, to string, taken bool) {
	undone := r.Renamed[to] == from && slices.Contains(r.Forwarded, to)
	simple := !taken && !slices.Contains(r.Stale, from) && !slices.Contains(r.Held, to)
	for former, present := range r.Renamed {
		if present == from {
			r.Renamed[former] = to
		}
	}
	r.Renamed[from], r.Reread, r.Stale = to, including(r.Reread, to), including(r.Stale, to)
	if !undone { // otherwise the changes of that field are from before the first rename, and right as they are
		r.Held = including(r.Held, to)
	}
	if simple {
		r.Forwarded = including(r.Forwarded, from)
	} else {
		r.Held = including(r.Held, from)
	}
}

// forgetGone removes what is recorded of names that have lost their column, or have got one again.
func (r *columnsRecord) forgetGone() {
	unmapped := func(name string) bool { c := columnNamed(&r.Table, name); return c == nil || !c.Mapped }
	maps.DeleteFunc(r.Renamed, func(former, present string) bool { return !unmapped(former) || unmapped(present) })
	r.Reread, r.Stale = slices.DeleteFunc(r.Reread, unmapped), slices.DeleteFunc(r.Stale, unmapped)
	r.Added = slices.DeleteFunc(r.Added, unmapped)
	r.Held = slices.DeleteFunc(r.Held, func(name string) bool {
		return !slices.Contains(r.Stale, name) && !slices.Contains(r.Stale, r.Renamed[name])
	})
	r.Forwarded = slices.DeleteFunc(r.Forwarded, func(name string) bool { return !slices.Contains(r.Stale, r.Renamed[name]) })
}

// delivered returns the record after all entries have been read again. Clients still cannot write the stale fields, so
// that the sink has stopped holding their changes before the first new one.
func (r *columnsRecord) delivered() *columnsRecord {
	next := r.clone()
	next.Held, next.Forwarded = nil, nil
	return next
}

// finished returns the record that follows delivered.
func (r *columnsRecord) finished() *columnsRecord {
	next := r.delivered()
	next.Reread, next.Stale = nil, nil
	for _, former := range slices.Sorted(maps.Keys(next.Renamed)) {
		if len(next.Renamed) > maxRenamed {
			delete(next.Renamed, former)
		}
	}
	return next
}

// columns returns the rules for the space's definition. Without defaults it has only those of migrations.
func (r *columnsRecord) columns(defaults bool) (list []columnrule.Column) {
	for i := range r.Table.Columns {
		c := &r.Table.Columns[i]
		x := columnrule.Column{Field: c.Name, Rules: r.migrationRules(c.Name)}
		if defaults && computed(c) {
			if x.Rules |= columnrule.Computed; c.Drawn {
				x.Rules |= columnrule.Drawn
			}
			if x.Rules&columnrule.Stale == 0 { // a new entry must not set a stale field
				x.Default = c.Default
			}
		}
		list = append(list, x)
	}
	for _, former := range slices.Sorted(maps.Keys(r.Renamed)) {
		list = append(list, columnrule.Column{Field: former, Rules: columnrule.Renamed | r.migrationRules(former), NewName: r.Renamed[former]})
	}
	return list
}

func (r *columnsRecord) migrationRules(name string) (rules columnrule.Rules) {
	for rule, names := range map[columnrule.Rules][]string{
		columnrule.Stale: r.Stale, columnrule.Held: r.Held, columnrule.Forwarded: r.Forwarded, columnrule.Added: r.Added,
	} {
		if slices.Contains(names, name) {
			rules |= rule
		}
	}
	return rules
}

// computed reports whether the database is known to give a column values.
func computed(c *source.OwnedColumn) bool {
	return c.Default != nil || c.Drawn || c.Generated || c.Triggered
}

func including(names []string, name string) []string {
	if slices.Contains(names, name) {
		return names
	}
	return append(names, name)
}

func excluding(names []string, name string) []string {
	return slices.DeleteFunc(names, func(x string) bool { return x == name })
}
