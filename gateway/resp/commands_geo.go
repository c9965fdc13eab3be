package resp

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/spacegrid/spacegrid/gateway/internal/geo"
	"github.com/spacegrid/spacegrid/gateway/resp/internal/protocol"
	"github.com/spacegrid/spacegrid/internal/encoding/longdouble"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
	"github.com/spacegrid/spacegrid/internal/network/access"
)

// Commands on positions, which are the scores of a sorted set: see package geo. The searches are in commands_geo_search.go.

const geoGroup Group = "geo"

// metresPerUnit has the units of distances, in lower case.
var metresPerUnit = map[string]float64{"m": 1, "km": 1000, "ft": 0.3048, "mi": 1609.34}

func geoCommands() commandSet {
	const stores = Write | DenyOOM
	return commandSet{
		specs: []Spec{
			{"geoadd", -5, stores, firstKey, geoGroup, "3.2.0", "Adds members with positions to a sorted set, or moves them.", nil},
			{"geodist", -4, ReadOnly, firstKey, geoGroup, "3.2.0", "Returns the distance between two members.", nil},
			{"geohash", -2, ReadOnly, firstKey, geoGroup, "3.2.0", "Returns the positions of members as geohashes.", nil},
			{"geopos", -2, ReadOnly, firstKey, geoGroup, "3.2.0", "Returns the longitudes and latitudes of members.", nil},
			{"georadius", -6, stores | MovableKeys, radiusKeys, geoGroup, "3.2.0", "Returns or stores the members near a position.", nil},
			{"georadius_ro", -6, ReadOnly, firstKey, geoGroup, "3.2.10", "Returns the members near a position.", nil},
			{"georadiusbymember", -5, stores | MovableKeys, radiusKeys, geoGroup, "3.2.0", "Returns or stores the members near a member.", nil},
			{"georadiusbymember_ro", -5, ReadOnly, firstKey, geoGroup, "3.2.10", "Returns the members near a member.", nil},
			{"geosearch", -7, ReadOnly, firstKey, geoGroup, "6.2.0", "Returns the members in a circle or a box.", nil},
			{"geosearchstore", -8, stores, twoKeys, geoGroup, "6.2.0", "Stores the members in a circle or a box.", nil},
		},
		actions: map[string]commandAction{
			"geoadd":               onStructure(parseGeoAdd),
			"geodist":              onStructure(parseGeoDist),
			"geohash":              positionsOf((*Writer).Null, func(w *Writer, p geo.Point) { w.BulkString(p.Geohash()) }),
			"geopos":               positionsOf((*Writer).NullArray, writePoint),
			"georadius":            transactional(geoForm{centre: centreAtPoint, mayStore: true}.run),
			"georadius_ro":         transactional(geoForm{centre: centreAtPoint}.run),
			"georadiusbymember":    transactional(geoForm{centre: centreAtMember, mayStore: true}.run),
			"georadiusbymember_ro": transactional(geoForm{centre: centreAtMember}.run),
			"geosearch":            transactional(geoForm{}.run),
			"geosearchstore":       transactional(geoForm{mayStore: true}.run),
		},
		needs: map[requiredRight]string{
			{access.Read, onKeys}:   `geodist geohash geopos georadius_ro georadiusbymember_ro geosearch`,
			{access.Write, onKeys}:  `geoadd georadius georadiusbymember`,
			{access.Write, onStore}: `geosearchstore`,
		},
	}
}

// point consumes a longitude and a latitude.
func (a *argReader) point() geo.Point {
	p := geo.Point{Longitude: a.float(textNotFloat), Latitude: a.float(textNotFloat)}
	if !p.Valid() {
		a.fail(strings.NewReplacer("+Inf", "inf", "Inf", "inf").Replace(fmt.Sprintf("ERR invalid longitude,latitude pair %f,%f", p.Longitude, p.Latitude)))
		return geo.Point{}
	}
	return p
}

// unit consumes the unit of a distance, and returns its length in metres.
func (a *argReader) unit() float64 {
	metres, ok := metresPerUnit[strings.ToLower(string(a.next()))]
	a.failIf(!ok, "ERR unsupported unit provided. please use M, KM, FT, MI")
	return metres
}

// writePoint writes a longitude and a latitude, with 17 decimal places as Redis does.
func writePoint(w *Writer, p geo.Point) {
	w.Array(2)
	for _, degrees := range [...]float64{p.Longitude, p.Latitude} {
		protocol.WriteDoubleText(w, longdouble.AppendFloat(nil, degrees))
	}
}

// writeDistance writes a distance, which is a string in both protocols.
func writeDistance(w *Writer, d float64) { w.BulkString(strconv.FormatFloat(d, 'f', 4, 64)) }

func pointOf(x structure.Element) geo.Point { return geo.PointOf(structure.ScoreOf(x.Value)) }

func parseGeoAdd(a *argReader) elementCommand {
	put, reply := &structure.Put{Kind: structure.SortedSet}, replyCount
	for options := true; options; {
		switch {
		case a.word("NX"):
			put.IfAbsent = true
		case a.word("XX"):
			put.IfPresent = true
		case a.word("CH"):
			reply = func(cs *connState, r *structure.Result) { cs.out.Int(int64(r.Count) + r.Numbers[0]) }
		default:
			options = false
		}
	}
	a.failIf(len(a.rest) == 0 || len(a.rest)%3 != 0 || put.IfAbsent && put.IfPresent, textSyntax)
	for a.more() {
		put.Elements = append(put.Elements, structure.Element{Value: structure.Score(a.point().Score()), ID: a.next()})
	}
	return elementCommand{request: put, reply: reply}
}

func parseGeoDist(a *argReader) elementCommand {
	get, unit := &structure.Get{Kind: structure.SortedSet, IDs: a.several(2, textSyntax)}, 1.0
	if len(a.rest) == 1 {
		unit = a.unit()
	}
	a.end()
	return elementCommand{request: get, reply: func(cs *connState, r *structure.Result) {
		if r.Numbers[0] < 0 || r.Numbers[1] < 0 {
			cs.out.Null()
			return
		}
		writeDistance(cs.out, geo.Distance(pointOf(r.Elements[0]), pointOf(r.Elements[1]))/unit)
	}}
}

// positionsOf returns the action of a command that writes something for the position of each member.
func positionsOf(absent func(*Writer), present func(*Writer, geo.Point)) commandAction {
	reply := func(cs *connState, r *structure.Result) {
		cs.out.Array(len(r.Numbers))
		for i, rank := range r.Numbers {
			if rank < 0 {
				absent(cs.out)
			} else {
				present(cs.out, pointOf(r.Elements[i]))
			}
		}
	}
	return onStructure(func(a *argReader) elementCommand {
		return elementCommand{request: &structure.Get{Kind: structure.SortedSet, IDs: a.rest}, reply: reply}
	})
}
