package postgres

import (
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// typeModifier matches the length, or the precision and the scale, in the name of a type.
var typeModifier = regexp.MustCompile(`\((\d+)(?:,(-?\d+))?\)`)

// widerTypes lists for a type without its modifier the others that hold all its values.
var widerTypes = map[string][]string{
	"smallint": {"integer", "bigint"}, "integer": {"bigint"}, "real": {"double precision"},
	"character varying": {"text"}, "text": {"character varying"},
}

// typeSize is the name of a type, taken apart. A type without a modifier has the greatest sizes.
type typeSize struct {
	base   string
	digits int // the length, or the digits before the point
	scale  int
}

// holdsAllOf reports whether a type is the same as another, or a widening of it. Both are named as psql shows them.
func holdsAllOf(wide, narrow string) bool {
	if strings.HasSuffix(wide, "[]") && strings.HasSuffix(narrow, "[]") {
		wide, narrow = strings.TrimSuffix(wide, "[]"), strings.TrimSuffix(narrow, "[]")
	}
	w, n := sizeOf(wide), sizeOf(narrow)
	return (w.base == n.base || slices.Contains(widerTypes[n.base], w.base)) && w.digits >= n.digits && w.scale >= n.scale
}

func sizeOf(name string) typeSize {
	match := typeModifier.FindStringSubmatch(name)
	if match == nil {
		return typeSize{name, math.MaxInt, math.MaxInt}
	}
	precision, _ := strconv.Atoi(match[1]) // one that overflows is the greatest
	scale, _ := strconv.Atoi(match[2])     // 0 if there is none
	return typeSize{strings.Replace(name, match[0], "", 1), precision - scale, scale}
}
