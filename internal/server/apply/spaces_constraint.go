package apply

import (
	"fmt"
	"slices"

	"github.com/spacegrid/spacegrid/gateway/form"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

func (s *spaceSpec) addConstraint(text string) error {
	c, err := form.ParseConstraint(s.Key, text)
	s.def.Constraints = append(s.def.Constraints, c)
	return err
}

// alterConstraints does not wait until the stored entries have been checked. The description of the space shows the outcome.
func (p *planner) alterConstraints(d *diff, c *cluster.AlterSpace, have, want *space.Definition) {
	schema := engine.Cluster.SchemaOf(c)
	for _, x := range want.Constraints {
		if !slices.ContainsFunc(have.Constraints, func(y space.Constraint) bool { return private.Space.SameRule(&x, &y) }) {
			schema.AddConstraints = append(schema.AddConstraints, x)
			d.details = append(d.details, "add constraint "+x.Name+" (space describe shows whether the stored entries meet it)")
		}
	}
	for _, x := range have.Constraints {
		listed := x.Kind == space.Referenced || slices.ContainsFunc(want.Constraints, func(y space.Constraint) bool { return x.Name == y.Name })
		if d.given["constraint"] && !listed && p.drops(fmt.Sprintf("constraint %s of space %s", x.Name, have.Name)) {
			schema.DropConstraints, d.details = append(schema.DropConstraints, x.Name), append(d.details, "drop constraint "+x.Name)
		}
	}
}
