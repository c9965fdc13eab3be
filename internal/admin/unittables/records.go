package unittables

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/entry/private"
	"github.com/spacegrid/spacegrid/internal/entry/tablefit"
	"github.com/spacegrid/spacegrid/internal/network/access"
)

// Space has the declarations of instances, and the state of each unit.
const Space = "spacegrid.tables"

const (
	stateSuffix = "/state"
	memberInfix = "/member/"
	workerInfix = "/worker/"
)

// Settings are those of a table in its reader.
type Settings struct {
	Part

	Table      string        `json:"table"`
	Space      string        `json:"space"`
	Owner      source.Owner  `json:"owner"`
	Where      string        `json:"where,omitempty"`
	OnMiss     bool          `json:"on_miss,omitempty"`
	Lease      time.Duration `json:"lease_ns,omitempty"`
	SQLColumns []string      `json:"sql_columns,omitempty"`
	IDReserve  int           `json:"id_reserve,omitempty"`
	NoFollow   bool          `json:"no_follow,omitempty"`
	LocalReads bool          `json:"local_reads,omitempty"`
	// Counters is nil in a declaration that leaves the counters and bounds as they are.
	Counters []string `json:"counters,omitzero"`
	Bounds   []string `json:"bounds,omitempty"`
	Wait     bool     `json:"wait,omitempty"`
	Accept   []string `json:"accept,omitempty"`
	// Routing is the struct's routing field.
	Routing string `json:"routing,omitempty"`
}

func (s *Settings) writes() bool { return s.Owner != source.OwnerDatabase }

func (s *Settings) equal(o *Settings) bool {
	return s.same(&o.Part) && s.Table == o.Table && s.Routing == o.Routing && s.Owner == o.Owner && s.Where == o.Where && s.OnMiss == o.OnMiss && s.Lease == o.Lease &&
		slices.Equal(s.SQLColumns, o.SQLColumns) && s.IDReserve == o.IDReserve && s.NoFollow == o.NoFollow && s.LocalReads == o.LocalReads &&
		slices.Equal(s.Counters, o.Counters) && slices.Equal(s.Bounds, o.Bounds) && s.Wait == o.Wait && slices.Equal(s.Accept, o.Accept)
}

// Table is one declaration of a unit.
type Table struct {
	Settings
	Struct tablefit.Struct `json:"struct"`
}

// compare lets a field stand for a column of another name if the space has both names for it, so that a version from before a
// declared rename still fits.
func (t *Table) compare(g *grid.Grid, catalog *tablefit.Table) []string {
	def, exists := engine.Router(g).State().Space(t.Space)
	s := t.Struct
	s.Fields = slices.Clone(s.Fields)
	for i := 0; exists && i < len(s.Fields); i++ {
		f := &s.Fields[i]
		for j := range catalog.Columns {
			if name := catalog.Columns[j].Name; catalog.Column(f.Was) == nil && private.Space.StoredName(def, name) == private.Space.StoredName(def, f.Name) {
				f.Was = name
			}
		}
	}
	problems := append(tablefit.Compare(&s, t.Table, catalog, t.writes()), t.omitProblems()...)
	if exists && def.Routing != t.Routing {
		problems = append(problems, t.routingProblem(def))
	}
	return problems
}

// Unit is what one version of a unit declares.
type Unit struct {
	Name   string  `json:"unit"`
	Tables []Table `json:"tables"`
	// Publication is as in the settings of a reader.
	Publication string `json:"publication,omitempty"`
}

// checkLevel refuses counters, waits and local reads while a member of an earlier release may be the one that answers, since it would
// ignore them.
func (u *Unit) checkLevel(level space.Level) error {
	if level < space.LevelIndexChecks && slices.ContainsFunc(u.Tables, func(t Table) bool { return t.Wait || len(t.Accept) > 0 }) {
		return &space.Error{
			Code: space.CodeInvalid, Hint: "run spacegrid upgrade finish, and then deploy this version",
			Detail: fmt.Sprintf("WaitForDatabase and AcceptConstraints need level %d, and the grid is at %d", space.LevelIndexChecks, level),
		}
	}
	if needed := private.Space.LevelLocalReads(); level < needed && slices.ContainsFunc(u.Tables, func(t Table) bool { return t.LocalReads }) {
		return &space.Error{
			Code: space.CodeInvalid, Hint: "run spacegrid upgrade finish, and then deploy this version",
			Detail: fmt.Sprintf("LocalReads needs level %d, and the grid is at %d", needed, level),
		}
	}
	at := slices.IndexFunc(u.Tables, func(t Table) bool { return len(t.Counters) > 0 })
	if at < 0 || level >= private.Space.LevelCounters() {
		return nil
	}
	return &space.Error{
		Code: space.CodeInvalid, Hint: "run spacegrid upgrade finish, and then deploy this version",
		Detail: fmt.Sprintf("the counters of table %s need level %d, and the grid is at %d", u.Tables[at].Table, private.Space.LevelCounters(), level),
	}
}

// instance is the entry of one process.
type instance struct {
	Unit
	// Admitted is false while the process waits for an answer.
	Admitted bool `json:"admitted,omitempty"`

	key    string
	worker bool
}

// drawKey gives the instance a new key.
func (x *instance) drawKey() {
	x.key = x.Name + memberInfix + rand.Text()
	if x.worker {
		x.key = x.Name + workerInfix + rand.Text()
	}
}

// state is the entry of a unit.
type state struct {
	// NoDatabase says that the members keep the tables as ordinary spaces.
	NoDatabase  bool             `json:"no_database,omitempty"`
	Publication string           `json:"publication,omitempty"`
	Tables      map[string]bound `json:"tables,omitempty"` // by space
	// Answers has the problems of instances that wait, by their keys. One without any is admitted.
	Answers map[string][]string `json:"answers,omitempty"`
}

// bound is a table that a reader has.
type bound struct {
	Settings
	Catalog tablefit.Table `json:"catalog"`
	// Follow and Columns are settings that were derived from the database.
	Follow  bool     `json:"follow,omitempty"`
	Columns []string `json:"columns,omitempty"`
	// Omitted is the part of Omit that the reader has.
	Omitted []string `json:"omitted,omitempty"`
	// Foreign says that the reader is not the unit's own.
	Foreign bool `json:"foreign,omitempty"`
}

// WorkerRules returns what a worker of a unit with tables needs of Space in a secured grid.
func WorkerRules(unit string) access.Rules {
	return access.Rules{{Right: access.Read, Name: Space, Prefix: unit + stateSuffix}, {Right: access.Write, Name: Space, Prefix: unit + workerInfix}}
}

func createSpace(ctx context.Context, g *grid.Grid) error {
	_, err := g.Describe(ctx, Space)
	if errors.Is(err, grid.ErrNoSpace) {
		_, err = g.CreateSpace(ctx, space.Definition{Name: Space, Shape: space.ShapeBytes})
	}
	return err
}

// readState returns a zero state for a unit that has none.
func readState(ctx context.Context, g *grid.Grid, unit string) (s state, _ error) {
	def, err := g.Describe(ctx, Space)
	if err != nil {
		return s, err
	}
	b := g.NewBatch()
	at := b.Get(def.ID, []byte(unit+stateSuffix))
	if err := g.Run(ctx, b); err != nil {
		return s, err
	}
	e, err := b.Entry(at)
	if errors.Is(err, grid.ErrNotFound) {
		return s, nil
	} else if err != nil {
		return s, err
	}
	if err := json.Unmarshal(e.Value, &s); err != nil {
		return s, fmt.Errorf("entry %s of space %s is malformed, so delete it: %w", e.Key, Space, err)
	}
	return s, nil
}

func write[T state | instance](ctx context.Context, g *grid.Grid, key string, v *T, lease time.Duration) error {
	value, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return do(ctx, g, space.Op{Code: space.OpWrite, Key: []byte(key), Kind: space.KindBytes, Value: value, Lease: lease})
}

func do(ctx context.Context, g *grid.Grid, op space.Op) error {
	def, err := g.Describe(ctx, Space)
	if err != nil {
		return err
	}
	b := g.NewBatch()
	op.Space = def.ID
	at := b.Do(op)
	if err := g.Run(ctx, b); err != nil {
		return err
	}
	_, err = b.Result(at)
	return err
}
