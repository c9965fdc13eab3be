package redisdata

import (
	"strconv"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/rdb"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
	"github.com/spacegrid/spacegrid/internal/entry/structop"
)

// Databases is the number of Redis databases.
const Databases = 16

// Database is the space behind a Redis database, in a grid at some level.
type Database struct {
	Def   space.Definition
	Level space.Level
}

// NewDatabase returns a database as its first write creates it.
func NewDatabase(number int, level space.Level) Database {
	return Database{space.Definition{Name: SpaceName(number), Shape: space.ShapeAny, LargeHashes: level >= space.LevelStructures}, level}
}

// SpaceName returns the name of the space behind a database.
func SpaceName(number int) string {
	if number == 0 {
		return "default"
	}
	return "db" + strconv.Itoa(number)
}

// HashLimit returns the size beyond which a hash in a space becomes a map, or 0 if it cannot. Queries do not see the
// fields of a map, so a space that they may use converts only a hash that it could not hold otherwise.
func HashLimit(def *space.Definition, level space.Level) uint16 {
	switch {
	case level < space.LevelStructures || def.CheckStructures() != nil:
		return 0
	case def.LargeHashes && len(def.Indexes) == 0 && len(def.Fields) == 0:
		return structure.SmallHash
	}
	return structure.WhenTooLarge
}

// Describe returns what a writer of package rdb needs to begin an entry. For an entry that is no structure, elements
// has its whole value. ok is false for a hash without fields, which Redis clients do not see.
func Describe(e *space.Entry) (kind structure.Kind, root structure.Root, elements []structure.Element, ok bool) {
	switch e.Kind {
	case space.KindBytes:
		return rdb.String, root, []structure.Element{{Value: e.Value}}, true
	case space.KindFields:
		elements = structure.FieldElements(e.Value)
		root.Len = len(elements)
		return structure.Map, root, elements, len(elements) > 0
	}
	root, _ = structop.Root(e.Kind, e.Value)
	return structure.Kind(e.Kind), root, nil, true
}
