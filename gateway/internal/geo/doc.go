// Package geo maps points on the Earth to the scores of a sorted set, and areas to ranges of scores.
//
// A score is a geohash of 52 bits: the row and the column of a point in a grid over the map, with their bits interleaved.
// All points of a cell of a coarser grid therefore have consecutive scores. An [Area] is covered by the cell of its
// centre and up to eight neighbours, so a search reads at most nine ranges and tests each point in them.
//
// The limits, the radius of the Earth, the choice of the cells and their order are those of geohash.c and geohash_helper.c
// in Redis 7. So both store the same scores, and find the same points in the same order. Distances are those on a sphere,
// and may differ from Redis in the last bit. Conversions to float64 keep the compiler from fusing a multiplication with
// an addition, so all architectures round alike.
package geo
