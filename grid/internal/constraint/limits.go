package constraint

import (
	"sync"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

// decodedLimits are the limits of a table's columns, with what they were made from.
type decodedLimits struct {
	of   space.Limits
	list []space.Limit
}

// limitsByName caches decodedLimits by the name of their space, because every write to a table needs them.
var limitsByName sync.Map

// CheckLimits is [space.Definition.CheckLimits] for fields, without decoding the limits each time.
func CheckLimits(def *space.Definition, key, fields []byte) error {
	if def.Source.Limits == (space.Limits{}) {
		return nil
	}
	found, _ := limitsByName.Load(def.Name)
	limits, _ := found.(*decodedLimits)
	if limits == nil || limits.of != def.Source.Limits {
		limits = &decodedLimits{def.Source.Limits, def.Source.Limits.List()}
		limitsByName.Store(def.Name, limits)
	}
	return private.Space.CheckLimits(def, limits.list, key, fields)
}
