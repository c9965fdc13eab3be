package control

import (
	"slices"

	"github.com/spacegrid/spacegrid/grid/space"
)

// originsName is the space in which all eventual spaces record which writes are committed.
const originsName = "spacegrid.origins"

// JournalName returns the name of the space that journals the collisions of an eventual space.
func JournalName(name string) string { return name + "-collisions" }

// addEventual adds an eventual space together with the two spaces that its commits write to. Those
// outlive it, so that dropping a space does not delete its journal.
func (d *draft) addEventual(def *space.Definition) Reply {
	journal := space.Definition{Name: JournalName(def.Name), Shape: space.ShapeFields, Key: "id"}
	if len(journal.Name) > space.MaxNameBytes || def.Name == originsName {
		return refuse(CodeInvalid, "space %q: the name of an eventual space has at most %d bytes, and is not reserved", def.Name, space.MaxNameBytes-len(JournalName("")))
	}
	needed := []space.Definition{{Name: originsName, Shape: space.ShapeFields}, journal}
	missing := 0
	for i := range needed {
		old, ok := d.Space(needed[i].Name)
		switch {
		case !ok:
			missing++
		case old.Shape != space.ShapeFields || old.Key != needed[i].Key || old.Mode != space.Partitioned || old.MemoryLimit != 0 || old.Routing != "" || old.Together,
			old.Source != space.Source{}:
			return refuse(CodeInvalid, "the eventual space %q needs the name %q, which a space with other settings has", def.Name, old.Name)
		default:
			needed[i].ID = old.ID
		}
	}
	if r := d.checkSpaceCount(missing + 1); r.Code != OK {
		return r
	}
	for i := range needed {
		if needed[i].ID == 0 {
			d.addSpace(&needed[i])
		}
	}
	def.Origins, def.Collisions = needed[0].ID, needed[1].ID
	return Reply{Space: d.addSpace(def)}
}

// eventualUsing returns an eventual space whose commits write to the given space.
func (d *draft) eventualUsing(id space.ID) (*space.Definition, bool) {
	i := slices.IndexFunc(d.Spaces, func(x space.Definition) bool { return x.Collisions == id || x.Origins == id })
	if i < 0 {
		return nil, false
	}
	return &d.Spaces[i], true
}

func (c *AlterSpace) altersDistribution() bool { return c.MaxSize != nil || c.OfflineFor != nil }
