package geo

import (
	"math"
	"slices"
)

// halfEquator is half the width of the map in the Mercator projection, in metres.
const halfEquator = 20037726.37

// directions are the steps east and north to the cells of a search, in the order in which they are read.
var directions = [...][2]int{{0, 0}, {0, 1}, {0, -1}, {1, 0}, {-1, 0}, {1, 1}, {-1, 1}, {1, -1}, {-1, -1}}

// Area is a circle or a box around a valid point. Its sizes are in metres, and not negative.
type Area struct {
	Centre Point
	Radius float64
	// IsBox selects Width and Height instead of Radius. The width is measured at the latitude of each point.
	IsBox         bool
	Width, Height float64
}

// Range is the scores from Min up to but excluding Max.
type Range struct{ Min, Max float64 }

// Contains reports whether a point is in the area, and returns its distance from the centre.
func (a *Area) Contains(p Point) (metres float64, ok bool) {
	if !a.IsBox {
		metres = Distance(a.Centre, p)
		return metres, metres <= a.Radius
	}
	corner := Point{a.Centre.Longitude, p.Latitude}
	if Distance(a.Centre, corner) > a.Height/2 || Distance(p, corner) > a.Width/2 {
		return 0, false
	}
	return Distance(a.Centre, p), true
}

// Ranges returns up to nine disjoint ranges that hold the scores of the area's points.
func (a *Area) Ranges() []Range {
	low, high := a.bounds()
	centre := cellOf(a.Centre, a.level(), maxLatitude)
	southWest, _ := centre.moved(-1, -1).corners()
	_, northEast := centre.moved(1, 1).corners()
	if centre.level > 1 && (southWest.Longitude > low.Longitude || southWest.Latitude > low.Latitude ||
		northEast.Longitude < high.Longitude || northEast.Latitude < high.Latitude) {
		centre = cellOf(a.Centre, centre.level-1, maxLatitude)
	}
	southWest, northEast = centre.corners()
	var ranges []Range
	for _, d := range directions {
		east, north := d[0], d[1]
		if centre.level > 1 && (east < 0 && southWest.Longitude < low.Longitude || east > 0 && northEast.Longitude > high.Longitude ||
			north < 0 && southWest.Latitude < low.Latitude || north > 0 && northEast.Latitude > high.Latitude) {
			continue // the area ends within the centre's cell on that side
		}
		hash, shift := centre.moved(east, north).hash(), 2*(finestLevel-centre.level)
		if r := (Range{float64(hash << shift), float64((hash + 1) << shift)}); !slices.Contains(ranges, r) {
			ranges = append(ranges, r)
		}
	}
	return ranges
}

// level estimates the finest grid whose cells are about as large as the area. Cells are narrower near the poles.
func (a *Area) level() int {
	reach := a.Radius
	if a.IsBox {
		reach = math.Hypot(a.Width/2, a.Height/2)
	}
	if reach == 0 {
		return finestLevel
	}
	level := -1
	for ; reach < halfEquator; reach *= 2 {
		level++
	}
	for _, latitude := range [...]float64{66, 80} {
		if math.Abs(a.Centre.Latitude) > latitude {
			level--
		}
	}
	return min(max(level, 1), finestLevel)
}

// bounds returns the south-western and the north-eastern corner of a rectangle around the area. They may be off the map.
func (a *Area) bounds() (low, high Point) {
	halfWidth, halfHeight := a.Radius, a.Radius
	if a.IsBox {
		halfWidth, halfHeight = a.Width/2, a.Height/2
	}
	c, north := a.Centre, halfHeight/earthRadius/degree
	polewards := c.Latitude + north
	if c.Latitude < 0 {
		polewards = c.Latitude - north
	}
	east := halfWidth / earthRadius / math.Cos(radians(polewards)) / degree
	return Point{c.Longitude - east, c.Latitude - north}, Point{c.Longitude + east, c.Latitude + north}
}
