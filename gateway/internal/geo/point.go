package geo

import "math"

const (
	// The limits of a point, in degrees. The latitude is that at which a square map in the Mercator projection ends.
	maxLongitude, maxLatitude = 180, 85.05112878
	// poleLatitude is the limit in a standard geohash.
	poleLatitude = 90
	// finestLevel is the number of bits of a row or a column in a score.
	finestLevel = 26
	// earthRadius is in metres.
	earthRadius = 6372797.560856
	// degree is in radians.
	degree = float64(math.Pi) / 180
)

// Point is a position in degrees.
type Point struct{ Longitude, Latitude float64 }

// Valid reports whether a point is on the map.
func (p Point) Valid() bool {
	return math.Abs(p.Longitude) <= maxLongitude && math.Abs(p.Latitude) <= maxLatitude
}

// Score returns the score of a valid point.
func (p Point) Score() float64 { return float64(cellOf(p, finestLevel, maxLatitude).hash()) }

// PointOf returns the centre of the cell that a score stands for. It is a valid point for any score.
func PointOf(score float64) Point {
	hash := uint64(Hash(score))
	low, high := cell{column: evenBits(hash >> 1), row: evenBits(hash), level: finestLevel}.corners()
	return Point{min((low.Longitude+high.Longitude)/2, maxLongitude), min((low.Latitude+high.Latitude)/2, maxLatitude)}
}

// Hash returns a score as an integer. One that is out of range becomes the smallest integer on every architecture.
func Hash(score float64) int64 {
	if math.Abs(score) < 1<<63 {
		return int64(score)
	}
	return math.MinInt64
}

// Geohash returns the standard geohash of a valid point, in 11 characters. The last is always 0, as in Redis.
func (p Point) Geohash() string {
	const alphabet, bits = "0123456789bcdefghjkmnpqrstuvwxyz", 5
	hash, text := cellOf(p, finestLevel, poleLatitude).hash(), make([]byte, 0, 11)
	for shift := 2*finestLevel - bits; shift >= 0; shift -= bits {
		text = append(text, alphabet[hash>>shift%(1<<bits)])
	}
	return string(append(text, '0'))
}

// Distance returns the distance between two points in metres, by the haversine formula.
func Distance(a, b Point) float64 {
	across := math.Sin((radians(b.Longitude) - radians(a.Longitude)) / 2)
	from, to := radians(a.Latitude), radians(b.Latitude)
	if across == 0 {
		return earthRadius * math.Abs(to-from)
	}
	along := math.Sin((to - from) / 2)
	haversine := float64(along*along) + float64(math.Cos(from)*math.Cos(to)*across*across)
	return 2 * earthRadius * math.Asin(math.Sqrt(min(haversine, 1)))
}

func radians(degrees float64) float64 { return float64(degrees * degree) }

// cell is a rectangle in a grid of 2^level columns and rows. A point on the eastern or northern limit has a column or
// row just outside that grid.
type cell struct {
	column, row uint32
	level       int
}

func cellOf(p Point, level int, latitudeLimit float64) cell {
	index := func(degrees, limit float64) uint32 { return uint32(math.Ldexp((degrees+limit)/(2*limit), level)) }
	return cell{index(p.Longitude, maxLongitude), index(p.Latitude, latitudeLimit), level}
}

func (c cell) hash() uint64 { return spreadBits(c.column)<<1 | spreadBits(c.row) }

// corners returns the south-western and the north-eastern corner.
func (c cell) corners() (low, high Point) {
	edge := func(index, limit float64) float64 { return float64(math.Ldexp(index, -c.level)*(2*limit)) - limit }
	x, y := float64(c.column), float64(c.row)
	return Point{edge(x, maxLongitude), edge(y, maxLatitude)}, Point{edge(x+1, maxLongitude), edge(y+1, maxLatitude)}
}

// moved returns the cell at a distance in columns and rows. The grid wraps around.
func (c cell) moved(east, north int) cell {
	if east != 0 {
		c.column = (c.column + uint32(east)) % (1 << c.level)
	}
	if north != 0 {
		c.row = (c.row + uint32(north)) % (1 << c.level)
	}
	return c
}

// bitMasks[i] has runs of 2^i ones and as many zeros.
var bitMasks = [...]uint64{0x5555555555555555, 0x3333333333333333, 0x0f0f0f0f0f0f0f0f, 0x00ff00ff00ff00ff, 0x0000ffff0000ffff, 0xffffffff}

// spreadBits moves bit i to bit 2i, for a Morton code.
func spreadBits(n uint32) uint64 {
	x := uint64(n)
	for i := len(bitMasks) - 2; i >= 0; i-- {
		x = (x | x<<(1<<i)) & bitMasks[i]
	}
	return x
}

// evenBits is the inverse of spreadBits. It ignores the odd bits.
func evenBits(x uint64) uint32 {
	x &= bitMasks[0]
	for i, mask := range bitMasks[1:] {
		x = (x | x>>(1<<i)) & mask
	}
	return uint32(x)
}
