package access

import (
	"bytes"
	"slices"

	"github.com/spacegrid/spacegrid/grid/space"
)

// The spaces of locks and of rate limits. Their keys begin with the name of the lock or limit, so
// that a rule with a key prefix covers the names that begin with it.
const (
	LockSpace = systemSpaces + "locks"
	RateSpace = systemSpaces + "rates"
)

// DeadChangeSpace has the dead letters of watches. Their keys begin with the name of the unit.
const DeadChangeSpace = systemSpaces + "changes-dead"

// LockDefinition returns the definition with which the first user of a lock creates LockSpace.
func LockDefinition() space.Definition {
	return space.Definition{Name: LockSpace, Shape: space.ShapeFields, Indexes: []space.Index{{Name: "name", Fields: []string{"name"}}}}
}

// RateDefinition returns the definition with which the first user of a limit creates RateSpace.
func RateDefinition() space.Definition {
	return space.Definition{Name: RateSpace, Shape: space.ShapeBytes}
}

// CreatedOnUse reports whether def is exactly one of these definitions, or the one with which a unit
// creates TaskSpace, DeadChangeSpace or RoomSpace. Any user with a right on such a space may create it.
func CreatedOnUse(def *space.Definition) bool {
	encoded := space.AppendDefinition(nil, def)
	return slices.ContainsFunc([]space.Definition{
		LockDefinition(), RateDefinition(),
		{Name: TaskSpace, Shape: space.ShapeFields, Key: "key"}, {Name: DeadChangeSpace, Shape: space.ShapeFields, Key: "key"},
		{Name: RoomSpace, Shape: space.ShapeFields, Key: "key"},
	}, func(known space.Definition) bool { return bytes.Equal(encoded, space.AppendDefinition(nil, &known)) })
}
