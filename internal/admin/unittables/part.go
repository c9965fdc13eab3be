package unittables

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/private"
	"github.com/spacegrid/spacegrid/internal/entry/tablefit"
)

// Part is the settings by which only a part of a table is loaded.
type Part struct {
	Omit        []string      `json:"omit,omitempty"`
	NewRowsOnly bool          `json:"new_rows_only,omitempty"`
	KeepFor     time.Duration `json:"keep_for_ns,omitempty"`
}

func (p *Part) same(o *Part) bool {
	return slices.Equal(p.Omit, o.Omit) && p.NewRowsOnly == o.NewRowsOnly && p.KeepFor == o.KeepFor
}

// checkPartLevel refuses those settings while a member of an earlier release may be the one that answers, since it would
// load the whole table.
func (u *Unit) checkPartLevel(level space.Level) error {
	at := slices.IndexFunc(u.Tables, func(t Table) bool { return !t.same(&Part{}) })
	if needed := private.Space.LevelNewRows(); at >= 0 && level < needed {
		return &space.Error{
			Code: space.CodeInvalid, Hint: "run spacegrid upgrade finish, and then deploy this version",
			Detail: fmt.Sprintf("loading a part of table %s needs level %d, and the grid is at %d", u.Tables[at].Table, needed, level),
		}
	}
	return nil
}

// uses reports whether the struct has a field for a column.
func (t *Table) uses(column string) bool {
	return slices.ContainsFunc(t.Struct.Fields, func(f tablefit.Field) bool { return f.Name == column || f.Was == column })
}

// omitProblems lists the omitted columns for which the struct has a field.
func (t *Table) omitProblems() (problems []string) {
	for _, name := range t.Omit {
		if t.uses(name) {
			problems = append(problems, fmt.Sprintf("%s has a field for column %s of table %s, which Omit lists; remove one of the two", t.Struct.Name, name, t.Table))
		}
	}
	return problems
}

// decideOmitted leaves out the columns in Omit for which no running instance has a field. An earlier version would
// otherwise read zeros during an update, and lose its writes.
func (r *round) decideOmitted(next *state) {
	for name := range next.Tables {
		b := next.Tables[name]
		b.Omitted = nil
		for _, column := range b.Omit {
			if !r.inUse(name, column) {
				b.Omitted = append(b.Omitted, column)
			}
		}
		next.Tables[name] = b
	}
}

// inUse reports whether an instance of any unit that runs, or has just been admitted, has a field for a column of a space.
func (r *round) inUse(spaceName, column string) bool {
	return slices.ContainsFunc(r.all, func(x instance) bool {
		problems, answered := r.state.Answers[x.key]
		runs := x.Admitted || answered && len(problems) == 0 && r.trusted(&x)
		return runs && slices.ContainsFunc(x.Tables, func(t Table) bool { return t.Space == spaceName && t.uses(column) })
	})
}

// followOmitted alters the reader when instances have come or gone that use a column in Omit.
func (r *round) followOmitted(ctx context.Context) {
	next := r.state
	next.Tables = maps.Clone(next.Tables)
	if r.decideOmitted(&next); r.catalog == nil || r.readerConfig(&next) == r.readerConfig(&r.state) || len(r.undeclared(&next)) > 0 {
		return
	}
	if err := r.alter(ctx, &next); err != nil {
		r.config.Logger.Warn("the columns that a unit omits could not be changed, and that is tried again", "unit", r.unit, "err", err)
	}
}

// foreignOmitProblems lists the fields of a table for which the unit that loads it has left out the column.
func (r *round) foreignOmitProblems(t *Table, reader string) (problems []string) {
	if reader == "" || reader == r.unit {
		return nil
	}
	for i := range r.all {
		for j := 0; r.all[i].Name == reader && r.all[i].Admitted && j < len(r.all[i].Tables); j++ {
			if other := &r.all[i].Tables[j]; other.Space == t.Space && slices.ContainsFunc(other.Omit, t.uses) {
				return []string{fmt.Sprintf("%s has a field for one of the columns %q of table %s, which unit %s omits; remove the field, or take it out of Omit there",
					t.Struct.Name, other.Omit, t.Table, reader)}
			}
		}
	}
	return nil
}
