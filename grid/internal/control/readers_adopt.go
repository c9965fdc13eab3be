package control

import (
	"slices"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

// Adopted returns the definition that an existing, empty space has once a reader fills it. From space.LevelSharedTables on,
// it gets the declared fields and the indexes of want that it lacks, as far as its limits allow. What it has stays.
func Adopted(have, want *space.Definition, level space.Level) *space.Definition {
	if level < space.LevelSharedTables {
		return have
	}
	adopt := func(add func(*space.Definition)) {
		next := cloneDefinition(have)
		if add(&next); private.Space.ValidateAt(&next, level) == nil && next.CheckIndexes() == nil {
			have = &next
		}
	}
	adopt(func(def *space.Definition) { // all or none, since filters can name only declared fields once there are some
		for _, f := range want.Fields {
			if !slices.ContainsFunc(def.Fields, func(g space.Field) bool { return g.Path == f.Path }) {
				def.Fields = append(def.Fields, f)
			}
		}
	})
	for _, x := range want.Indexes {
		if !slices.ContainsFunc(have.Indexes, func(y space.Index) bool { return slices.Equal(x.Fields, y.Fields) && (y.Ordered || !x.Ordered) }) {
			adopt(func(def *space.Definition) {
				x.Fields = slices.Clone(x.Fields)
				if slices.ContainsFunc(def.Indexes, func(y space.Index) bool { return y.Name == x.Name }) {
					x.Name += "_table"
				}
				def.Indexes = append(def.Indexes, x)
			})
		}
	}
	return have
}

// adopt gives a space what Adopted adds, and returns its definition.
func (d *draft) adopt(have, want *space.Definition) *space.Definition {
	next := Adopted(have, want, d.Level)
	if next != have {
		i, _ := d.spaceAt(have.ID)
		d.Spaces = slices.Clone(d.Spaces)
		d.Spaces[i], d.changed = *next, true
	}
	return next
}
