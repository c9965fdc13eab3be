package main

import (
	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/gateway/form"
	"github.com/spacegrid/spacegrid/grid/space"
)

const constraintUsage = "refuse writes that break a rule, as in SQL: '[NAME:] unique (a, b)', 'foreign key (a) references SPACE', " +
	"'NAME: check (a > 0)', 'not null (a)' or 'length (a) <= 40' (repeatable)"

// parseConstraints returns the constraints of a space that the flags give.
func (f *termFlags) parseConstraints(spaceName string) (list []space.Constraint, err error) {
	for _, text := range f.constraints {
		c, err := form.ParseConstraint(spaceName, text)
		if err != nil {
			return nil, err
		}
		list = append(list, c)
	}
	return list, nil
}

// describeConstraints adds a line for each constraint of a space, and for each foreign key that refers to it.
func describeConstraints(t *cli.Table, d *space.Definition) {
	for _, c := range form.ConstraintsOf(d) {
		if c.Unverified != "" {
			c.Rule += "; not verified: " + c.Unverified
		}
		t.Add("constraint "+c.Name, c.Rule)
	}
	for i := range d.Constraints {
		if c := &d.Constraints[i]; c.Kind == space.Referenced {
			t.Add("referred to by", c.Name+" of "+c.Parent)
		}
	}
}
