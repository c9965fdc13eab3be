package unittables

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/entry/tablefit"
)

// errUnknown means that an instance cannot be answered before the database has described its tables.
var errUnknown = errors.New("the columns of a table are not known yet")

// round is one comparison of a unit's instances with the catalog and the reader.
type round struct {
	*Keeper
	unit string
	// all has the instances of every unit, because a unit may read the tables of another.
	all           []instance
	stored, state state
	catalog       map[string]tablefit.Table // nil while the database is away
}

func (r *round) read(ctx context.Context) (err error) {
	r.all, err = r.instances(ctx)
	if err == nil {
		r.stored, err = readState(ctx, r.g, r.unit)
	}
	return err
}

// trusted reports whether the declarations of an instance may alter the reader. A worker of a secured grid could otherwise
// load any table of the database.
func (r *round) trusted(x *instance) bool { return !x.worker || engine.Gate(r.g) == nil }

func (r *round) describe(ctx context.Context) (err error) {
	names := map[string]bool{}
	for name := range r.stored.Tables {
		names[r.stored.Tables[name].Table] = true
	}
	for i := range r.all {
		for j := 0; r.all[i].Name == r.unit && r.trusted(&r.all[i]) && j < len(r.all[i].Tables); j++ {
			names[r.all[i].Tables[j].Table] = true
		}
	}
	ctx, cancel := context.WithTimeout(ctx, describeTimeout)
	defer cancel()
	r.catalog, err = r.config.Database.Describe(ctx, slices.Sorted(maps.Keys(names)))
	return err
}

// run answers the instances that wait, compares the others again, releases unused tables, and stores the result.
func (r *round) run(ctx context.Context) (failed error) {
	r.refresh()
	var misfits []string
	for i := range r.all {
		x := &r.all[i]
		if x.Name != r.unit {
			continue
		}
		problems, err := r.judge(x)
		if x.Admitted {
			misfits = append(misfits, problems...)
			continue
		}
		if earlier := r.stored.Answers[x.key]; len(earlier) > 0 {
			problems, err = earlier, nil // it is about to leave
		}
		if len(problems) == 0 && err == nil && r.trusted(x) {
			problems, err = r.adopt(ctx, x)
		}
		if len(problems) > 0 || err == nil {
			r.state.Answers[x.key] = problems
		} else if !errors.Is(err, errUnknown) {
			failed = err
		}
	}
	r.setMisfits(r.unit, misfits)
	r.followOmitted(ctx)
	r.release(ctx)
	if maps.EqualFunc(r.state.Answers, r.stored.Answers, slices.Equal) && reflect.DeepEqual(r.state.Tables, r.stored.Tables) && !r.stored.NoDatabase {
		return failed
	}
	return errors.Join(failed, write(ctx, r.g, r.unit+stateSuffix, &r.state, 0))
}

// refresh begins the new state with the stored tables that a reader still has, and their current columns.
func (r *round) refresh() {
	r.state = state{Publication: r.stored.Publication, Tables: map[string]bound{}, Answers: map[string][]string{}}
	for name := range r.stored.Tables {
		b := r.stored.Tables[name]
		if current, ok := r.catalog[b.Table]; ok {
			b.Catalog = current
		}
		if reader := readerOf(r.g, name); reader != "" {
			b.Foreign = reader != r.unit
			r.state.Tables[name] = b
		}
	}
}

// judge returns the problems of an instance's tables. With errUnknown there may be more.
func (r *round) judge(x *instance) (problems []string, err error) {
	for i := range x.Tables {
		t := &x.Tables[i]
		b, isBound := r.state.Tables[t.Space]
		catalog, known := r.catalog[t.Table]
		if isBound = isBound && b.Table == t.Table; isBound {
			catalog, known = b.Catalog, true
		}
		switch reader := readerOf(r.g, t.Space); {
		case x.Admitted && reader == "":
			problems = append(problems, fmt.Sprintf("space %s is no longer connected to table %s, since its reader has been removed, so it refuses writes; drop the space and restart the unit", t.Space, t.Table))
		case reader != "" && reader != r.unit && t.writes():
			problems = append(problems, fmt.Sprintf("space %s belongs to reader %s, and the tables that a unit writes share its reader %s; "+
				"declare it as DatabaseOwns, or take it out of that reader and drop the space", t.Space, reader, r.unit))
		case !r.trusted(x) && !isBound:
			problems = append(problems, fmt.Sprintf("no member has declared table %s, and a worker of a secured grid cannot add one; update with --members-first", t.Table))
		case !known:
			err = errUnknown
		default:
			problems = slices.Concat(problems, t.compare(r.g, &catalog), r.foreignOmitProblems(t, reader))
		}
	}
	if len(problems) > 0 {
		problems = append(problems, x.reloadSteps(r.g)...)
	}
	return problems, err
}

// adopt gives the reader the tables and settings of an instance that fits. It returns the problems if the reader refuses them.
func (r *round) adopt(ctx context.Context, x *instance) (problems []string, _ error) {
	next := state{Publication: x.Publication, Tables: maps.Clone(r.state.Tables), Answers: r.state.Answers}
	var undecided []string // whether they are followed
	for i := range x.Tables {
		s := x.Tables[i].Settings
		b, had := next.Tables[s.Space]
		if had && b.Owner == source.OwnerShared && s.Owner == source.OwnerGrid { // a reader cannot go back, and a rollback must work
			s.Owner, s.SQLColumns = b.Owner, b.SQLColumns
		}
		if had && s.Counters == nil { // without them, a rollback during a sale would undo the waiting holds
			s.Counters, s.Bounds = b.Counters, b.Bounds
		}
		if had && b.equal(&s) {
			continue
		}
		reader := readerOf(r.g, s.Space)
		catalog, known := r.catalog[s.Table]
		if !known {
			return nil, errUnknown
		}
		b = bound{Settings: s, Catalog: catalog, Columns: catalog.Readable(), Follow: b.Follow && !s.NoFollow, Foreign: reader != "" && reader != r.unit}
		next.Tables[s.Space] = b
		if s.Owner == source.OwnerGrid && !s.NoFollow && !b.Follow {
			undecided = append(undecided, s.Table)
		}
	}
	if err := r.decideFollowing(ctx, &next, undecided); err != nil {
		return nil, err
	}
	r.decideOmitted(&next)
	if others := r.undeclared(&next); len(others) > 0 {
		return []string{fmt.Sprintf("reader %s exists, and has spaces that the unit does not declare: %s; declare them, or take them out with spacegrid reader alter",
			r.unit, strings.Join(others, ", "))}, nil
	}
	err := r.alter(ctx, &next)
	if refusal, ok := errors.AsType[*space.Error](err); ok && errors.Is(err, grid.ErrInvalid) {
		if _, err := r.config.Database.Describe(ctx, nil); err != nil { // a reader also refuses a database that is away
			return nil, err
		}
		return strings.Split(refusal.Detail, "\n"), nil
	}
	return nil, err
}

// decideFollowing has the tables of some names followed, as far as the database allows. A publication of the user's is there for that.
func (r *round) decideFollowing(ctx context.Context, next *state, names []string) (err error) {
	followed := names
	if len(names) > 0 && next.Publication == "" {
		followed, err = r.config.Database.Followable(ctx, names)
	}
	for name := range next.Tables {
		if b := next.Tables[name]; err == nil && slices.Contains(names, b.Table) {
			b.Follow = slices.Contains(followed, b.Table)
			if !b.Follow {
				r.config.Logger.Warn("the database does not let the grid follow a table, so entries do not get what other writers do to their rows",
					"unit", r.unit, "table", b.Table, "hint", "spacegrid reader plan --owner grid says what is missing")
			}
			next.Tables[name] = b
		}
	}
	return err
}

// undeclared returns the spaces that an operator has given to the unit's reader, and that an alteration to next would release.
func (r *round) undeclared(next *state) (names []string) {
	if r.readerConfig(next) == r.readerConfig(&r.state) {
		return nil
	}
	spaces := engine.Router(r.g).State().Spaces
	for i := range spaces {
		_, declared := next.Tables[spaces[i].Name]
		if _, was := r.state.Tables[spaces[i].Name]; spaces[i].Source.Reader == r.unit && !declared && !was {
			names = append(names, spaces[i].Name)
		}
	}
	return names
}

// alter makes next the state, after it has added or altered the reader if its settings differ.
func (r *round) alter(ctx context.Context, next *state) (err error) {
	if config := r.readerConfig(next); config != r.readerConfig(&r.state) && config != "" {
		if err = r.g.AlterReader(ctx, r.unit, config, false); errors.Is(err, grid.ErrNotFound) {
			err = r.g.AddReader(ctx, r.unit, r.config.Kind, config)
		}
	}
	if err == nil {
		r.state = *next
	}
	return err
}

// release takes the tables that no instance has declared for some time out of the reader. It never takes the last one, which
// would remove the reader.
func (r *round) release(ctx context.Context) {
	used := map[string]bool{}
	for i := range r.all {
		for j := range r.all[i].Tables {
			used[r.all[i].Tables[j].Space] = true
		}
	}
	runs := slices.ContainsFunc(r.all, func(x instance) bool { return x.Name == r.unit && x.Admitted })
	next := state{Publication: r.state.Publication, Tables: maps.Clone(r.state.Tables), Answers: r.state.Answers}
	var released []string
	for name := range r.state.Tables {
		if r.expired(name, used[name] || !runs) {
			delete(next.Tables, name)
			released = append(released, name)
		}
	}
	if len(released) == 0 || r.catalog == nil || r.readerConfig(&next) == "" || len(r.undeclared(&next)) > 0 {
		return
	}
	if err := r.alter(ctx, &next); err != nil {
		r.config.Logger.Warn("tables that a unit no longer declares stay with its reader, and their removal is tried again", "unit", r.unit, "spaces", released, "err", err)
		return
	}
	r.config.Logger.Warn("a unit no longer declares some tables, so their spaces are ordinary ones now; drop them to free their memory", "unit", r.unit, "spaces", released)
}
