package typed

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/predicate"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

// maxStrangeFields limits the undeclared fields for which a columnCheck refreshes the definition.
const maxStrangeFields = 256

// reportEvery is the least time between two reports of a field without a column.
const reportEvery = time.Minute

// ColumnSource is how an open space learns what the table of its reader has.
type ColumnSource struct {
	// Current returns the definition as this process knows it, or nil. Refresh brings that up to date, or gives up soon.
	Current func() *space.Definition
	Refresh func()
	// Warn, if set, is called for the first field without a column. Otherwise reads, filters and writes fail for it.
	Warn func(error)
	// Report is set with Warn. It is called for that field every reportEvery while the space is used. of is TYPE.NAME.
	Report func(field, of string)
	// Unfit, if set, is called for the first entry with values that the fields beside an Original cannot hold.
	Unfit func(fields []string)
}

// columnCheck keeps a field without a column from being read as zero. A reader declares the columns of its table as the
// fields of its space, so the check compares with those, once for each definition.
type columnCheck struct {
	ColumnSource
	last                  atomic.Pointer[columnVerdict]
	warned, warnedOfUnfit atomic.Bool
	reported              atomic.Pointer[time.Time]

	refreshMu sync.Mutex // is held during a refresh, so that no read overtakes it
	strange   []string   // the undeclared fields that have caused one
}

// columnVerdict is the result of comparing a struct with a definition.
type columnVerdict struct {
	def *space.Definition
	err error
	// required has the stored names of the struct's fields that need a column. It is nil if the columns are not known.
	required map[string]bool
}

// Checking returns the layout for an open space. If a warning is due, it gives it at once.
func (l *Layout) Checking(from ColumnSource) *Layout {
	checking := *l
	checking.columns = &columnCheck{ColumnSource: from}
	_ = checking.checkColumns(nil) // every use reports it
	return &checking
}

// checkColumns fails if the struct has a field that the table lacks. stored is the entry that is being read, or nil.
func (l *Layout) checkColumns(stored []byte) error {
	c := l.columns
	if c == nil {
		return nil
	}
	v := l.verdict()
	switch {
	case c.Warn != nil:
		if v.err != nil && !c.warned.Swap(true) {
			c.Warn(v.err)
		}
		if v.err != nil {
			l.reportMissing(v)
		}
		return nil
	case v.err != nil || v.required == nil || stored == nil:
		return v.err
	}
	found := 0
	for name := range msgp.EachField(stored) {
		if v.required[string(name)] {
			found++
		}
	}
	if found == len(v.required) {
		return nil
	}
	return l.checkIncomplete(v, stored)
}

// reportMissing reports the first field without a column, unless that was done lately.
func (l *Layout) reportMissing(v *columnVerdict) {
	c := l.columns
	if last := c.reported.Load(); last != nil && time.Since(*last) < reportEvery || !c.reported.CompareAndSwap(last, new(time.Now())) {
		return
	}
	for i := range l.Stored {
		if stored := l.StoredName(l.Stored[i].Name); v.required[stored] && !private.Space.Declares(v.def, stored) {
			c.Report(stored, l.GoType.String()+"."+l.Stored[i].GoName)
			return
		}
	}
}

// checkIncomplete is for an entry that lacks a field. Entries may follow a migration before this process has the new
// definition. A row of a table that the database owns has all columns. Others may lack some, so only an undeclared field
// shows that the definition is outdated.
func (l *Layout) checkIncomplete(v *columnVerdict, stored []byte) error {
	if v.def.Source.ReadOnly {
		return l.missingColumn(v, func(name string) bool { _, has := msgp.Field(stored, name); return has })
	}
	for name := range msgp.EachField(stored) {
		if !v.required[string(name)] && !private.Space.Declares(v.def, string(name)) {
			l.columns.refreshFor(string(name))
		}
	}
	return l.verdict().err
}

func (c *columnCheck) refreshFor(name string) {
	c.refreshMu.Lock()
	defer c.refreshMu.Unlock()
	if len(c.strange) < maxStrangeFields && !slices.Contains(c.strange, name) {
		c.strange = append(c.strange, name)
		c.Refresh()
	}
}

func (l *Layout) verdict() *columnVerdict {
	def := l.columns.Current()
	if last := l.columns.last.Load(); last != nil && last.def == def {
		return last
	}
	v := &columnVerdict{def: def}
	if KnowsColumns(def) {
		v.required = map[string]bool{}
		for i := range l.Stored {
			// A single field may stand for a key of several columns, which was the only way to open such a space.
			if f := &l.Stored[i]; !f.Optional && (!f.Key || l.composite() || def.Key != "") {
				v.required[l.StoredName(f.Name)] = true
			}
		}
		v.err = l.missingColumn(v, func(name string) bool { return private.Space.Declares(def, name) })
	}
	l.columns.last.Store(v)
	return v
}

// KnowsColumns reports whether the declared fields of a space, whose definition may be nil, are the columns of a table.
func KnowsColumns(def *space.Definition) bool {
	return def != nil && def.Source.Number != 0 && slices.ContainsFunc(def.Fields, func(f space.Field) bool { return f.Type != predicate.Decimal })
}

// missingColumn returns the error for the first required field that has does not report, or nil.
func (l *Layout) missingColumn(v *columnVerdict, has func(name string) bool) error {
	for i := range l.Stored {
		f := &l.Stored[i]
		switch stored := l.StoredName(f.Name); {
		case !v.required[stored]:
		case !has(stored):
			return &space.Error{
				Code: space.CodeWrongKind,
				Detail: fmt.Sprintf("%s.%s has no column %q in the table of space %q, which has %s",
					l.GoType, f.GoName, f.Name, v.def.Name, l.otherColumns(v.def)),
				Hint: fmt.Sprintf("if the column was renamed, tag the field `grid:\"NEW,was=%s\"`; otherwise correct the tag, add the column, or add the option optional", f.Name),
			}
		case stored != f.Name && private.Space.Declares(v.def, f.Name):
			return &space.Error{
				Code:   space.CodeWrongKind,
				Detail: fmt.Sprintf("%s.%s was renamed, and the table of space %q has columns of both names, %s and %s", l.GoType, f.GoName, v.def.Name, stored, f.Name),
				Hint:   "give one of the columns another name",
			}
		}
	}
	return nil
}

// otherColumns names the columns that the struct has no field for.
func (l *Layout) otherColumns(def *space.Definition) string {
	var others []string
	for _, f := range def.Fields {
		if !slices.ContainsFunc(l.fields, func(own space.Field) bool { return own.Path == f.Path || strings.HasPrefix(own.Path, f.Path+".") }) {
			others = append(others, f.Path)
		}
	}
	if others == nil {
		return "no further columns"
	}
	return "the further columns " + strings.Join(others, ", ")
}
