package readers

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/entry/private"
	"github.com/spacegrid/spacegrid/internal/status/overview"
)

// maxNamedConstraints limits the names in one warning.
const maxNamedConstraints = 5

// constraintFollower is what a host last knew of the constraints of its tables.
type constraintFollower struct {
	tables  []source.TableConstraints
	version string      // of the catalog
	applied uint64      // the version of the control state that was found to have them, or 0
	leftOut leftOutRows // at that time
	failing bool
	readAt  lastStamp
}

// followConstraints gives the reader's spaces the constraints that their tables have now. While it cannot, they keep those
// that they have.
func (o *ownedTables) followConstraints(ctx context.Context, db *database, stamp string) {
	from, ok := db.Source.(source.Constrainer)
	if !ok || !hasConstraints(db.tables) {
		return
	}
	var issue string
	err := o.updateConstraints(ctx, db, from, stamp)
	if err != nil && ctx.Err() == nil {
		issue = fmt.Sprintf("the constraints of the spaces cannot follow their tables, and stay as they are: %v", err)
		if !o.constraints.failing {
			o.log.Warn("the constraints of the spaces cannot follow their tables, and stay as they are", "err", err)
		}
	}
	o.constraints.failing = err != nil
	o.progress.update(func(*overview.Reader) { o.progress.constraintIssue = issue })
}

func (o *ownedTables) updateConstraints(ctx context.Context, db *database, from source.Constrainer, stamp string) error {
	f := &o.constraints
	if err := f.read(ctx, from, stamp); err != nil {
		return err
	}
	leftOut, err := o.currentLeftOut(ctx)
	if err != nil {
		return err
	}
	state := o.router.State()
	if f.applied == state.Version && maps.Equal(f.leftOut, leftOut) {
		return nil
	}
	have := make([]space.Definition, len(db.tables))
	for i, t := range db.tables {
		def, ok := state.Space(t.Space)
		if !ok || def.Source.Number != o.reader.Number {
			return nil // the reader has been altered, and this run is about to end
		}
		have[i] = *def
	}
	want, lists := source.Fit(state.Level, have, leftOut.markChildren(db.tables, have, f.tables))
	for i := range want {
		if !decides(db.tables, i) {
			want[i].Constraints = ownConstraints(&have[i])
		}
		setWaits(&want[i], &db.tables[i], &f.tables[i], lists[i], leftOut)
	}
	if err := o.setConstraints(ctx, have, want); err != nil {
		return err
	}
	f.applied, f.leftOut = state.Version, leftOut
	o.progress.update(func(s *overview.Reader) {
		o.progress.constraints, o.progress.guarded = listed(db.tables, lists), leftOut
		for i := range min(len(s.Tables), len(lists)) {
			s.Tables[i].Unguarded = unguarded(o.progress.constraints[i])
		}
	})
	return nil
}

// read reads the constraints if they have changed. stamp is that of the catalog.
func (f *constraintFollower) read(ctx context.Context, from source.Constrainer, stamp string) error {
	if f.readAt.covers(stamp) {
		return nil
	}
	tables, version, err := from.Constraints(ctx, f.version)
	if f.readAt.record(stamp, err == nil); err == nil && version != f.version {
		f.tables, f.version, f.applied = tables, version, 0
	}
	return err
}

// setConstraints alters the reader to the settings that it has. That changes all spaces at once, and is refused if the
// settings are no longer those of this run.
func (o *ownedTables) setConstraints(ctx context.Context, have, want []space.Definition) error {
	same := true
	for i := range want {
		same = same && control.HasConstraintsOf(&have[i], &want[i])
	}
	if same {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	r := &o.reader
	_, err := o.router.Control(ctx, &control.AlterReader{To: control.AddReader{Name: r.Name, Kind: r.Kind, Config: r.Config, Digest: r.Digest, Spaces: want}, Before: r.Config})
	if err == nil {
		o.log.Info("the constraints of the spaces have followed their tables")
	}
	return err
}

func hasConstraints(tables []source.Table) bool {
	return slices.ContainsFunc(tables, func(t source.Table) bool { return t.Constraints })
}

// decides reports whether the catalog decides the constraints of a table's space. Those of a table that the database owns
// serve the foreign keys of the others.
func decides(tables []source.Table, i int) bool {
	return tables[i].Constraints || tables[i].Owner == source.OwnerDatabase && hasConstraints(tables)
}

func ownConstraints(def *space.Definition) []space.Constraint {
	return slices.DeleteFunc(slices.Clone(def.Constraints), func(c space.Constraint) bool { return c.Kind == space.Referenced })
}

// listed returns the status of the constraints of each table that has the setting.
func listed(tables []source.Table, lists [][]source.Constraint) [][]overview.ReaderConstraint {
	all := make([][]overview.ReaderConstraint, len(tables))
	for i := range tables {
		for j := 0; tables[i].Constraints && j < len(lists[i]); j++ {
			c := &lists[i][j]
			accepted := unchecked(c) && slices.Contains(tables[i].Accept, c.Name)
			all[i] = append(all[i], overview.ReaderConstraint{
				Name: c.Name, Kind: c.Kind, Checked: !unchecked(c), Reason: cmp.Or(c.Unchecked, c.Partial),
				Waits: unchecked(c) && tables[i].Wait && !accepted, Accepted: accepted,
			})
		}
	}
	return all
}

// listConstraints adds the constraints to the statuses of the readers that this member hosts. They are too large for every sample.
func (m *Manager) listConstraints(all []overview.Reader) []overview.Reader {
	for i := range all {
		r, tables := m.runOf(all[i].Name), all[i].Tables
		if r == nil || r.term != all[i].Term {
			continue
		}
		r.progress.update(func(*overview.Reader) {
			for j := range min(len(tables), len(r.progress.constraints)) {
				tables[j].Constraints = r.progress.constraints[j]
			}
		})
	}
	return all
}

// checkConstraints completes the definitions of a reader's spaces with their constraints, and returns warnings. old is the
// reader that is altered, or zero.
func (m *Manager) checkConstraints(tables []source.Table, described []source.Description, defs []space.Definition, old *cluster.Reader, leftOut leftOutRows) (notes []string, err error) {
	state := m.router.State()
	if state.Level < space.LevelConstraints {
		return nil, nil
	}
	if err := checkWaitLevel(tables, state.Level); err != nil {
		return nil, err
	}
	have, wanted := slices.Clone(defs), make([]source.TableConstraints, len(defs))
	for i := range defs {
		wanted[i] = described[i].Constraints
		if def, exists := state.Space(defs[i].Name); exists {
			have[i] = *control.Adopted(def, &defs[i], state.Level)
		}
		if len(have[i].KeyFields) > 0 && !slices.Equal(have[i].KeyFields, described[i].KeyColumns) {
			err = errors.Join(err, fmt.Errorf("space %q takes its keys from %q, and table %s from %q; use another space, or give both the same key",
				have[i].Name, have[i].KeyFields, tables[i].Name, described[i].KeyColumns))
		}
	}
	want, lists := source.Fit(state.Level, have, leftOut.markChildren(tables, have, wanted))
	for i := range defs {
		setWaits(&want[i], &tables[i], &wanted[i], lists[i], leftOut)
		private.Space.SetWaits(&defs[i].Source, private.Space.Waits(&want[i].Source))
		defs[i].Constraints, defs[i].KeyFields = want[i].Constraints, want[i].KeyFields
		private.Space.SetRules(&defs[i].Source, private.Space.Rules(&want[i].Source))
		switch own := ownConstraints(&have[i]); {
		case m.decided(old, defs[i].Name):
		case !decides(tables, i):
			defs[i].Constraints = own
		default:
			notes = append(notes, droppedConstraints(&defs[i], own)...)
		}
		if names := described[i].Checkable; len(names) > 0 {
			notes = append(notes, fmt.Sprintf("table %s has constraints that the grid could check (%s); until you set constraints: true for the table, "+
				"a write that breaks one is acknowledged, and rejected later", tables[i].Name, someOf(names)))
		}
	}
	return notes, err
}

// decided reports whether the catalog has decided the constraints of a space under a reader's stored settings.
func (m *Manager) decided(old *cluster.Reader, name string) bool {
	kind, known := m.Kinds[old.Kind]
	if !known {
		return false
	}
	tables, _ := kind.Tables(old.Config) // the source has been opened with them
	at := slices.IndexFunc(tables, func(t source.Table) bool { return t.Space == name })
	return at >= 0 && decides(tables, at)
}

// droppedConstraints returns a note on those of a space that its table does not have.
func droppedConstraints(def *space.Definition, own []space.Constraint) []string {
	var names []string
	for i := range own {
		if !slices.ContainsFunc(def.Constraints, func(c space.Constraint) bool { return c.Name == own[i].Name }) {
			names = append(names, own[i].Name)
		}
	}
	if names == nil {
		return nil
	}
	return []string{fmt.Sprintf("space %s gets the constraints of its table, and loses its own (%s); to keep one, add it to the table", def.Name, someOf(names))}
}

func someOf(names []string) string {
	if len(names) > maxNamedConstraints {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:maxNamedConstraints], ", "), len(names)-maxNamedConstraints)
	}
	return strings.Join(names, ", ")
}
