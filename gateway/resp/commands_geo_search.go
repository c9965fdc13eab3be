package resp

import (
	"cmp"
	"slices"

	"github.com/spacegrid/spacegrid/gateway/internal/geo"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
)

// GEOSEARCH and GEORADIUS. A search reads up to nine ranges of scores. It is a transaction, so that a member that moves
// from one range to another meanwhile is found exactly once.

// anyPageElements bounds each read of a search with ANY, which may stop early.
const anyPageElements = 256

// centreSource says how the centre of a search is given.
type centreSource uint8

const (
	centreByOption centreSource = iota // or not yet
	centreAtPoint
	centreAtMember
)

// geoForm is what the name of a command says about its arguments.
type geoForm struct {
	centre   centreSource // GEORADIUS has the centre and the radius before its options
	mayStore bool
}

// geoSearch is a parsed search.
type geoSearch struct {
	geoForm
	cs     *connState
	key    []byte
	exists bool
	err    error // of a read during the parse

	from     centreSource
	area     geo.Area
	isCircle bool
	unit     float64 // in metres

	order      int   // 1 for the nearest first, -1 for the farthest, 0 for none
	count      int64 // 0 for all
	stopsEarly bool  // ANY: it stops at count matches

	withDistance, withHash, withPoint bool
	stores, storesDistance            bool
	destination                       []byte
}

// geoMatch is a member in the area, and its distance in the unit of the search.
type geoMatch struct {
	structure.Element
	distance float64
}

func (f geoForm) run(cs *connState, c Command) {
	a, s := &argReader{rest: c.Args[1:]}, &geoSearch{geoForm: f, cs: cs}
	if f.centre == centreByOption && f.mayStore {
		s.stores, s.destination = true, a.next()
	}
	s.key = a.next()
	found, err := cs.summaries(s.key)
	if err = cmp.Or(err, found[0].check(structure.SortedSet)); err != nil {
		cs.fail(err)
		return
	}
	s.exists = found[0].exists
	if s.parse(a, c); s.err == nil && a.refusal != "" {
		cs.error(a.refusal)
		return
	}
	var matches []geoMatch
	if s.err == nil && s.exists {
		matches, s.err = s.find()
	}
	switch {
	case s.err != nil:
		cs.fail(s.err)
	case s.stores:
		s.store(matches)
	default:
		s.reply(matches)
	}
}

func (s *geoSearch) parse(a *argReader, c Command) {
	switch {
	case s.centre == centreAtMember && !s.exists: // Redis does not look at the radius then
		a.several(3, textSyntax)
	case s.centre != centreByOption:
		s.parseCentre(a, s.centre)
		s.parseRadius(a)
	}
	for a.more() {
		a.failIf(!s.parseReplyOption(a) && !s.parseStoreOption(a) && (s.centre != centreByOption || !s.parseAreaOption(a)), textSyntax)
	}
	storing := "STORE option in GEORADIUS"
	if s.centre == centreByOption {
		storing = "GEOSEARCHSTORE"
	}
	a.failIf(s.stores && (s.withDistance || s.withHash || s.withPoint), "ERR "+storing+" is not compatible with WITHDIST, WITHHASH and WITHCOORD options")
	if s.centre == centreByOption {
		a.failIf(s.from == centreByOption, "ERR exactly one of FROMMEMBER or FROMLONLAT can be specified for "+string(c.Name()))
		a.failIf(!s.isCircle && !s.area.IsBox, "ERR exactly one of BYRADIUS and BYBOX can be specified for "+string(c.Name()))
	}
	a.failIf(s.stopsEarly && s.count == 0, "ERR the ANY argument requires COUNT argument")
	if s.count > 0 && !s.stopsEarly {
		s.order = cmp.Or(s.order, 1)
	}
}

func (s *geoSearch) parseReplyOption(a *argReader) bool {
	switch {
	case a.word("WITHDIST"):
		s.withDistance = true
	case a.word("WITHHASH"):
		s.withHash = true
	case a.word("WITHCOORD"):
		s.withPoint = true
	case a.word("ANY"):
		s.stopsEarly = true
	case a.word("ASC"):
		s.order = 1
	case a.word("DESC"):
		s.order = -1
	case a.option("COUNT", 1):
		s.count = a.int()
		a.failIf(s.count <= 0, "ERR COUNT must be > 0")
	default:
		return false
	}
	return true
}

func (s *geoSearch) parseStoreOption(a *argReader) bool {
	switch {
	case !s.mayStore:
		return false
	case s.centre == centreByOption:
		ok := a.word("STOREDIST")
		s.storesDistance = s.storesDistance || ok
		return ok
	case a.option("STORE", 1):
		s.storesDistance = false
	case a.option("STOREDIST", 1):
		s.storesDistance = true
	default:
		return false
	}
	s.stores, s.destination = true, a.next()
	return true
}

// appendRadiusDestination appends the key that a GEORADIUS or GEORADIUSBYMEMBER stores to, if it does.
func appendRadiusDestination(dst [][]byte, c Command) [][]byte {
	const firstOption = 5 // or the unit of GEORADIUS
	a := &argReader{rest: c.Args[min(firstOption, len(c.Args)):]}
	s := &geoSearch{geoForm: geoForm{centre: centreAtPoint, mayStore: true}}
	for a.more() {
		if !s.parseStoreOption(a) {
			a.next()
		}
	}
	if s.stores {
		return append(dst, s.destination)
	}
	return dst
}

func (s *geoSearch) parseAreaOption(a *argReader) bool {
	switch {
	case s.from != centreAtPoint && a.option("FROMMEMBER", 1):
		s.parseCentre(a, centreAtMember)
	case s.from != centreAtMember && a.option("FROMLONLAT", 2):
		s.parseCentre(a, centreAtPoint)
	case !s.area.IsBox && a.option("BYRADIUS", 2):
		s.parseRadius(a)
	case !s.isCircle && a.option("BYBOX", 3):
		width, height := a.float("ERR need numeric width"), a.float("ERR need numeric height")
		a.failIf(width < 0 || height < 0, "ERR height or width cannot be negative")
		s.unit = a.unit()
		s.area.IsBox, s.area.Width, s.area.Height = true, width*s.unit, height*s.unit
	default:
		return false
	}
	return true
}

// parseCentre reads the position of a member at once, because its absence takes priority over later errors.
func (s *geoSearch) parseCentre(a *argReader, from centreSource) {
	if s.from = from; from == centreAtPoint {
		s.area.Centre = a.point()
		return
	}
	get := &structure.Get{Kind: structure.SortedSet, IDs: a.several(1, textSyntax)}
	if !s.exists {
		return
	}
	r, err := s.cs.request(s.key, get)
	if s.err = err; err != nil || r.Numbers[0] < 0 {
		a.fail("ERR could not decode requested zset member")
		return
	}
	s.area.Centre = pointOf(r.Elements[0])
}

func (s *geoSearch) parseRadius(a *argReader) {
	radius := a.float("ERR need numeric radius")
	a.failIf(radius < 0, "ERR radius cannot be negative")
	s.unit = a.unit()
	s.isCircle, s.area.Radius = true, radius*s.unit
}

// find returns the matches in the order of the reply. It reads in pages, and with a count keeps only the best matches
// so far, so its memory follows the size of the reply.
func (s *geoSearch) find() (matches []geoMatch, err error) {
	page := chunkElements
	if s.stopsEarly {
		page = anyPageElements
	}
	for _, scores := range s.area.Ranges() {
		read := &structure.Read{Kind: structure.SortedSet, Span: structure.Span{
			By: structure.ByScore, Limit: page,
			Min: structure.Bound{Type: structure.Inclusive, Value: structure.Score(scores.Min)},
			Max: structure.Bound{Type: structure.Exclusive, Value: structure.Score(scores.Max)},
		}}
		for more := true; more; read.Span.Offset += page {
			r, err := s.cs.request(s.key, read)
			if err != nil {
				return nil, err
			}
			matches, more = s.appendMatches(matches, r.Elements), len(r.Elements) == page
			switch n := int64(len(matches)); {
			case s.stopsEarly && n >= s.count:
				return s.best(matches[:s.count]), nil
			case s.count > 0 && n/2 > s.count:
				matches = s.best(matches)
			}
		}
	}
	return s.best(matches), nil
}

func (s *geoSearch) appendMatches(matches []geoMatch, candidates []structure.Element) []geoMatch {
	for _, x := range candidates {
		if metres, ok := s.area.Contains(pointOf(x)); ok {
			matches = append(matches, geoMatch{x, metres / s.unit})
		}
	}
	return matches
}

// best sorts matches and cuts them to the count. Those at equal distances stay in the order in which they were found.
func (s *geoSearch) best(matches []geoMatch) []geoMatch {
	if s.order != 0 {
		slices.SortStableFunc(matches, func(a, b geoMatch) int { return s.order * cmp.Compare(a.distance, b.distance) })
	}
	if s.count > 0 {
		return matches[:min(s.count, int64(len(matches)))]
	}
	return matches
}

func (s *geoSearch) store(matches []geoMatch) {
	elements := make([]structure.Element, len(matches))
	for i, m := range matches {
		if elements[i] = m.Element; s.storesDistance {
			elements[i].Value = structure.Score(m.distance)
		}
	}
	switch {
	case s.cs.checkLevelEviction() != nil: // older members do not know the events of these commands
		s.cs.labelAs("zadd")
	case s.centre != centreByOption:
		s.cs.labelAs("georadiusstore")
	}
	s.cs.replyStored(s.destination, structure.SortedSet, elements)
}

func (s *geoSearch) reply(matches []geoMatch) {
	out, details := s.cs.out, 0
	for _, with := range [...]bool{s.withDistance, s.withHash, s.withPoint} {
		if with {
			details++
		}
	}
	out.Array(len(matches))
	for _, m := range matches {
		if details > 0 {
			out.Array(1 + details)
		}
		if out.Bulk(m.ID); s.withDistance {
			writeDistance(out, m.distance)
		}
		if s.withHash {
			out.Int(geo.Hash(structure.ScoreOf(m.Value)))
		}
		if s.withPoint {
			writePoint(out, pointOf(m.Element))
		}
	}
}
