package unittables

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

// checkRoutingLevel refuses a routed table while a member of an earlier release may be the one that answers, since it would load
// the table without its routing.
func (u *Unit) checkRoutingLevel(level space.Level) error {
	at := slices.IndexFunc(u.Tables, func(t Table) bool { return t.Routing != "" })
	if needed := private.Space.LevelRoutedTables(); at >= 0 && level < needed {
		return &space.Error{
			Code: space.CodeInvalid, Hint: "run spacegrid upgrade finish, and then deploy this version",
			Detail: fmt.Sprintf("the routing of table %s needs level %d, and the grid is at %d", u.Tables[at].Table, needed, level),
		}
	}
	return nil
}

// routingProblem describes a struct whose routing differs from that of its space. Every key would change, so that takes a new load.
func (t *Table) routingProblem(def *space.Definition) string {
	routed := func(field string) string {
		if field == "" {
			return "not routed"
		}
		return "routed by " + field
	}
	return fmt.Sprintf("%s is %s, and space %s is %s", t.Struct.Name, routed(t.Routing), t.Space, routed(def.Routing))
}

// reroutedSpace returns the first space that exists with another routing than the unit declares, or nil.
func (u *Unit) reroutedSpace(g *grid.Grid) *space.Definition {
	state := engine.Router(g).State()
	for i := range u.Tables {
		if def, exists := state.Space(u.Tables[i].Space); exists && def.Routing != u.Tables[i].Routing {
			return def
		}
	}
	return nil
}

// reloadSteps returns what is left to do until the unit can have its routing, once for all tables, or nil.
func (u *Unit) reloadSteps(g *grid.Grid) []string {
	rerouted := u.reroutedSpace(g)
	if rerouted == nil {
		return nil
	}
	reader, state := rerouted.Source.Reader, engine.Router(g).State()
	var names []string
	for i := range state.Spaces {
		def := &state.Spaces[i]
		declared := slices.ContainsFunc(u.Tables, func(t Table) bool { return t.Space == def.Name })
		if def.Source.Reader == reader && (declared || reader != "") {
			names = append(names, def.Name)
		}
	}
	steps := "run spacegrid space drop NAME --yes for each of " + strings.Join(names, ", ")
	if reader != "" {
		steps = fmt.Sprintf("stop the unit's workers, restart all its members with this version, run spacegrid reader remove %s, and %s", reader, steps)
	}
	return []string{"routing cannot be altered, so change the tags back, or load the tables anew: " + steps +
		". Members with this version wait meanwhile, and then deploy it"}
}
