package processingunit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/admin/unittables"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/encoding/counter"
	"github.com/spacegrid/spacegrid/internal/entry/tablefit"
	"github.com/spacegrid/spacegrid/internal/entry/tablemode"
)

const (
	// loadPoll is how often a deployment asks whether a table is loaded.
	loadPoll = 100 * time.Millisecond
	// quietWait is how long a deployment waits for its tables before it logs why.
	quietWait = 3 * time.Second
)

// Owner says who writes the rows of a [Table].
type Owner int

// The owners of a table.
const (
	// DatabaseOwns follows the table's changes. The space refuses writes with grid.ErrReadOnly.
	DatabaseOwns Owner = iota + 1
	// GridOwns loads the table, and writes the space's transactions to it in the background.
	GridOwns
	// Shared is GridOwns for a table that SQL writes too. At a conflict the database wins: see [OnRejected].
	Shared
)

var readerOwners = map[Owner]source.Owner{DatabaseOwns: source.OwnerDatabase, GridOwns: source.OwnerGrid, Shared: source.OwnerShared}

// TableOptions are the settings of a table in its reader. Zero fields use their defaults.
type TableOptions struct {
	// Table is the name in the database, as "name" or "schema.name"; default the name of the space.
	Table string
	// Where is an SQL condition that selects the rows to load. A later version may give another one, unless a table that the
	// grid writes is not followed. Rows that enter are then loaded, and entries that leave are removed once they are stored.
	Where string
	// Omit names columns that are neither loaded nor written, such as a password's hash. Entries lose those fields once no
	// running version has them in its struct. A new row gets the column's default.
	Omit []string
	// NewRowsOnly loads no rows and looks none up, so the space has only those that the grid inserts. An older row is not
	// found, and is never overwritten. It needs an owner that writes, and neither Where nor OnMiss.
	NewRowsOnly bool
	// KeepFor is how long such an entry stays in memory after its last write, and at least until the table has it; default
	// forever. It must outlast the timers and jobs that use the entry. Without a database it has no effect.
	KeepFor time.Duration
	// OnMiss loads a row when its key is first used, and keeps it for Lease; default forever. Queries then see only
	// the rows in memory.
	OnMiss bool
	Lease  time.Duration
	// SQLColumns are the columns of a Shared table that only SQL updates. Their changes conflict with nothing.
	SQLColumns []string
	// Counters are the integer or numeric columns of a Shared table to which both the grid and SQL add, such as a stock. The
	// table gets the difference that a write makes, so a write that changes only counters conflicts with nothing. Null counts
	// as 0. Nil keeps the Counters and Bounds of an earlier version, so that a rollback works; an empty slice ends them.
	Counters []string
	// Bounds compare a counter with a column or a number, as in "sold <= stock" or "stock >= 0". A write that leaves one broken,
	// and worse than it found it, fails with grid.ErrCheck. If SQL has taken the last items meanwhile, that write alone is
	// rejected later: see [OnRejected]. Without a database, bounds are not checked.
	Bounds []string
	// IDReserve is how many ids the grid keeps for an outage of the database; default 120,000.
	IDReserve int
	// NoFollow keeps a table with GridOwns from being followed, which takes a replication slot. Its entries then do not get
	// what other writers do to their rows.
	NoFollow bool
	// LocalReads keeps a view of a table with DatabaseOwns in every process of the unit. Transactions and foreign keys read it
	// there, so the table adds no raft group to a commit. Such reads are not validated, and may lack the changes of the last two
	// seconds. One that finds nothing is repeated as a validated read. It excludes OnMiss, and has no effect without a database.
	LocalReads bool
}

// Table declares a space that has the rows of the table of the same name, in the database that the members' flag --database
// names. Until the unit is deployed, use the result as that of [Space].
//
// All tables of a unit share one reader and one sink, which have the unit's name. The grid refuses what the table's columns
// and constraints would. The deployment fails with grid.ErrInvalid if T does not fit the table, and lists what to change. It
// blocks until the table is loaded, which needs the database only the first time.
//
// If a key field of T has the tag option routing, rows with the same value in it share a partition. So do the searches, unique
// values and foreign keys that include it. That needs level 25, and cannot change once the table is loaded.
//
// With --database none, as under spacegrid dev, and in package gridtest, it is an ordinary space with the constraints that
// T's tags declare, and takes writes whoever owns it.
func Table[T any](u *Unit, name string, owner Owner) *grid.Space[T] {
	return TableWith[T](u, name, owner, TableOptions{})
}

// TableWith is [Table] with options. It panics if they contradict each other or the owner.
func TableWith[T any](u *Unit, name string, owner Owner, o TableOptions) *grid.Space[T] {
	s := new(grid.Space[T])
	u.addTable(s, reflect.TypeFor[T](), name, owner, o, openerOf(s))
	return s
}

// addTable is TableWith for s, a *grid.Space of the struct type row.
func (u *Unit) addTable(s any, row reflect.Type, name string, owner Owner, o TableOptions, open spaceOpener) {
	if problem := o.problem(owner); problem != "" {
		panic(fmt.Sprintf("processingunit: table %q of unit %q: %s", name, u.name, problem))
	}
	u.add("space", name, func() {
		u.spaces[s] = name
		if len(u.tables.declared) == 0 {
			u.mu.rules = append(u.mu.rules, unittables.WorkerRules(u.name)...)
		}
		described := tablefit.Describe(row)
		u.tables.declared = append(u.tables.declared, unittables.Table{
			Struct: described,
			Settings: unittables.Settings{
				Part: unittables.Part{Omit: slices.Clone(o.Omit), NewRowsOnly: o.NewRowsOnly, KeepFor: o.KeepFor},

				Table: cmp.Or(o.Table, name), Space: name, Owner: readerOwners[owner], Where: o.Where, OnMiss: o.OnMiss, Lease: o.Lease,
				SQLColumns: slices.Clone(o.SQLColumns), IDReserve: o.IDReserve, NoFollow: o.NoFollow, LocalReads: o.LocalReads,
				Wait: u.config.WaitForDatabase && owner != DatabaseOwns, Accept: slices.Clone(u.config.AcceptConstraints),
				Counters: slices.Clone(o.Counters), Bounds: slices.Clone(o.Bounds), Routing: described.Routing(),
			},
		})
		u.tables.opens = append(u.tables.opens, func(ctx context.Context, g *grid.Grid) error {
			if err := open(tablemode.With(ctx), g, name, grid.SpaceOptions{}); err != nil {
				return err
			}
			err := u.awaitLoad(ctx, g, name)
			if err == nil && o.LocalReads {
				u.keepLocalView(ctx, g, name)
			}
			return err
		})
	})
}

func (o *TableOptions) problem(owner Owner) string {
	switch {
	case readerOwners[owner] == "":
		return "the owner is DatabaseOwns, GridOwns or Shared"
	case o.NewRowsOnly && (owner == DatabaseOwns || o.OnMiss || o.Where != ""):
		return "NewRowsOnly needs a table that the grid writes, and neither Where nor OnMiss"
	case o.KeepFor != 0 && (o.KeepFor < time.Second || !o.NewRowsOnly):
		return "KeepFor is at least a second, and needs NewRowsOnly"
	case o.Lease < 0, o.Lease > 0 && !o.OnMiss:
		return "Lease is positive, and needs OnMiss"
	case len(o.SQLColumns) > 0 && owner != Shared:
		return "SQLColumns needs the owner Shared"
	case len(o.Counters) > 0 && owner != Shared:
		return "Counters needs the owner Shared"
	case o.IDReserve < 0, o.IDReserve > 0 && owner == DatabaseOwns:
		return "IDReserve is positive, and needs a table that the grid writes"
	case o.NoFollow && owner != GridOwns:
		return "NoFollow needs the owner GridOwns"
	case o.LocalReads && (owner != DatabaseOwns || o.OnMiss):
		return "LocalReads needs the owner DatabaseOwns, and excludes OnMiss"
	}
	if _, err := counter.NewSet(o.Counters, o.Bounds); err != nil {
		return err.Error()
	}
	return ""
}

// tableParts are the tables of a unit.
type tableParts struct {
	declared []unittables.Table
	opens    []func(context.Context, *grid.Grid) error
	// presence is set by a deployment with a database. The unit's lock guards it.
	presence *unittables.Presence
	// localViews has a function that closes each view for local reads. The unit's lock guards it.
	localViews []func()
}

// tableSetups returns the steps that connect and open the tables. They come before all others, which may use their spaces.
func (u *Unit) tableSetups(worker bool) []func(context.Context, *grid.Grid) error {
	if len(u.tables.declared) == 0 {
		return nil
	}
	join := func(ctx context.Context, g *grid.Grid) error {
		declared := unittables.Unit{Name: u.name, Tables: u.tables.declared, Publication: u.config.Publication}
		presence, err := unittables.Join(ctx, g, declared, worker, u.reportWaiting(g))
		for i := 0; presence == nil && err == nil && i < len(declared.Tables); i++ {
			engine.Host(g).StandIns().Add(declared.Tables[i].Space, u.name, declared.Tables[i].Counters)
		}
		u.mu.Lock()
		defer u.mu.Unlock()
		u.tables.presence = presence
		return err
	}
	return slices.Insert(slices.Clone(u.tables.opens), 0, join)
}

// openingTable returns the context in which to open a view of a space, which is marked if the space is one of the unit's tables.
func (u *Unit) openingTable(ctx context.Context, name string) context.Context {
	if slices.ContainsFunc(u.tables.declared, func(t unittables.Table) bool { return t.Space == name }) {
		return tablemode.With(ctx)
	}
	return ctx
}

// awaitLoad blocks while a reader is loading a space.
func (u *Unit) awaitLoad(ctx context.Context, g *grid.Grid, name string) error {
	waiting := u.reportWaiting(g)
	for {
		if _, err := g.Count(ctx, name, nil); !errors.Is(err, grid.ErrLoading) {
			return err
		}
		why := fmt.Sprintf("it loads space %q from its table (spacegrid reader status shows the progress)", name)
		if waiting(why); !sleep(ctx, loadPoll) {
			return fmt.Errorf("%s: %w", why, ctx.Err())
		}
	}
}

// reportWaiting returns a function that notes why the deployment waits, and logs each reason once if that takes long.
func (u *Unit) reportWaiting(g *grid.Grid) func(why string) {
	began, logged := time.Now(), ""
	return func(why string) {
		if engine.Host(g).Deployments.Step(u.name, why); why != logged && time.Since(began) > quietWait {
			logged = why
			cmp.Or(u.config.Logger, engine.Host(g).Logger(), slog.New(slog.DiscardHandler)).Warn("a unit is not ready yet", "unit", u.name, "why", why)
		}
	}
}
