package grid

import (
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

// storedKey returns a key as its space stores it: see private.Space.StoredKey.
func (g *Grid) storedKey(id space.ID, key []byte) []byte {
	if def, ok := g.unguarded.State().SpaceByID(id); ok {
		return private.Space.StoredKey(def, key)
	}
	return key
}

// testsSQLTypes reports whether an operation has a condition, and its space has SQL types that may refuse it.
func (g *Grid) testsSQLTypes(op *space.Op) bool {
	if len(op.Predicate) == 0 && len(op.Template) == 0 {
		return false
	}
	def, ok := g.unguarded.State().SpaceByID(op.Space)
	return ok && (private.Space.HasSQLTypes(def) || private.Space.HasColumns(def))
}
