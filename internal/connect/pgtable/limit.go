package pgtable

import (
	"math"

	"github.com/spacegrid/spacegrid/grid/space"
)

// modifierHeader is what PostgreSQL adds to the length of a text type, or to the precision and scale of a numeric.
const modifierHeader = 4

// builtinLimit returns what a type of pg_catalog can hold, beyond what its declaration in a space says.
func builtinLimit(name string, modifier int32) space.Limit {
	within := func(least, most int64) space.Limit {
		return space.Limit{Rules: space.LimitRange, Min: least, Max: most}
	}
	length := max(0, int64(modifier)-modifierHeader)
	switch name {
	case "int2":
		return within(math.MinInt16, math.MaxInt16)
	case "int4":
		return within(math.MinInt32, math.MaxInt32)
	case "int8":
		return within(math.MinInt64, math.MaxInt64)
	case "float4":
		return space.Limit{Rules: space.LimitFloat32}
	case "text", "varchar":
		return space.Limit{Rules: space.LimitText, Max: length}
	case "bpchar":
		return space.Limit{Rules: space.LimitText | space.LimitPadded, Max: length}
	case "numeric":
		if builtinKind(name, modifier) == kindInteger { // others are declared as decimals, with their precision
			most := int64(math.Pow10(int(decimalType(modifier).Precision))) - 1
			return within(-most, most)
		}
	}
	return space.Limit{}
}

// Limit returns what a field must keep to for the column to hold it. The sink takes a key column from the
// entry's key, so that field may be absent, and it never writes a generated column.
func (c *Column) Limit(inKey bool) space.Limit {
	if c.Generated {
		return space.Limit{}
	}
	t := c.Type
	for t.element != nil {
		t = t.element
	}
	l := t.limit
	l.Field = c.Name
	if c.NotNull && !inKey && !c.AlwaysIdentity {
		if l.Rules |= space.LimitNotNull; !c.Default {
			l.Rules |= space.LimitRequired
		}
	}
	return l
}
