package unittables

import (
	"fmt"
	"slices"

	"github.com/spacegrid/spacegrid/grid/space"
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
	reload := "drop the space"
	if def.Source.Reader != "" {
		reload = fmt.Sprintf("stop the unit, run spacegrid reader remove %s, and drop that reader's spaces", def.Source.Reader)
	}
	return fmt.Sprintf("%s is %s, and space %s is %s, which cannot be altered; change the tag back, or to load table %s anew, %s",
		t.Struct.Name, routed(t.Routing), t.Space, routed(def.Routing), t.Table, reload)
}
