package resp

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/internal/proof/accesstest"
	"github.com/spacegrid/spacegrid/internal/proof/memorytest"
	"github.com/spacegrid/spacegrid/internal/proof/sweeptest"
)

// geoDraw draws positions around one place, and searches for them.
type geoDraw struct {
	stream
	longitude, latitude float64
	spread              float64 // in degrees
}

func (d geoDraw) point() []string {
	longitude := math.Remainder(d.longitude+d.NormFloat64()*d.spread, 360)
	latitude := d.latitude + d.NormFloat64()*d.spread
	if math.Abs(latitude) > 85 {
		latitude = math.Copysign(85-d.Float64()*min(d.spread, 80), latitude)
	}
	return []string{fmt.Sprint(longitude), fmt.Sprint(latitude)}
}

func (d geoDraw) member() string { return fmt.Sprint("m", d.IntN(210)) }

// sizes returns n lengths and their unit.
func (d geoDraw) sizes(n int) (words []string) {
	unit := d.of("m", "km", "ft", "MI")
	for range n {
		words = append(words, fmt.Sprint(d.ExpFloat64()*d.spread*1e5/metresPerUnit[strings.ToLower(unit)]))
	}
	return append(words, unit)
}

func (d geoDraw) search() []string {
	words := func(choices ...string) []string { return strings.Fields(d.of(choices...)) }
	area := slices.Concat([]string{"FROMLONLAT"}, d.point())
	if d.IntN(2) == 0 {
		area = []string{"FROMMEMBER", d.member()}
	}
	centre, n := area[1:], 1+d.IntN(2)
	area = slices.Concat(area, []string{[]string{"BYRADIUS", "BYBOX"}[n-1]}, d.sizes(n))
	radius := []string{"GEORADIUSBYMEMBER", "GEORADIUS"}[len(centre)-1]
	order := slices.Concat(words("", "ASC", "DESC"), words("", "", "COUNT 3", "COUNT 5 ANY"))
	details := slices.Concat(words("", "WITHDIST"), words("", "WITHHASH"), words("", "WITHCOORD"))
	switch d.IntN(5) {
	case 0:
		return slices.Concat([]string{"GEOSEARCHSTORE", "found", "places"}, area, order)
	case 1:
		return slices.Concat([]string{radius, "places"}, centre, d.sizes(1), order, []string{"STORE", "found"})
	case 2:
		return slices.Concat([]string{radius + d.of("", "_RO"), "places"}, centre, d.sizes(1), order, details)
	}
	return slices.Concat([]string{"GEOSEARCH", "places"}, area, order, details)
}

// Scores, positions, distances and the members of a search with their order are those of Redis, at any scale, and also
// near the poles and the date line.
func TestGeoAgainstRedis(t *testing.T) {
	redis := startRedis(t)
	_, member := startCommands(t, CommandsConfig{})
	clients := []twins{dialTwins(t, redis, member, "2"), dialTwins(t, redis, member, "3")}
	for seed := range sweeptest.Count(2 * *redisSeeds) {
		d, c := geoDraw{stream: stream{Rand: rand.New(rand.NewPCG(seed, 0))}}, clients[seed%2]
		d.longitude, d.latitude = []float64{d.Float64() * 360, 180, 0}[d.IntN(3)], []float64{d.Float64()*160 - 80, 84, -70, 0}[d.IntN(4)]
		d.spread = math.Pow(10, d.Float64()*4-2)
		add := []string{"GEOADD", "places"}
		for i := range 200 {
			add = append(append(add, d.point()...), fmt.Sprint("m", i))
		}
		c.compare([]string{"FLUSHALL"}, add, strings.Fields("ZRANGE places 0 -1 WITHSCORES"))
		for range 25 {
			c.compare(d.search(), strings.Fields("ZRANGE found 0 -1 WITHSCORES"), []string{d.of("GEOPOS", "GEOHASH", "GEODIST"), "places", d.member(), d.member()})
		}
	}
	for _, line := range []string{
		"GEOADD k 180 85.05112878 a -180 -85.05112878 b 0 0 c", "GEOPOS k a b c", "GEOHASH k a b c", "GEODIST k a b", "GEOPOS k", "GEOADD k inf -inf a",
		"GEOSEARCH k FROMMEMBER c BYRADIUS 0 m", "GEOSEARCH k FROMMEMBER c BYRADIUS inf m", "GEOSEARCH k FROMMEMBER a BYBOX 1 1 m", "GEOADD k CH NX CH",
		"SET s x", "GEOSEARCH s a b c d e", "GEOPOS s", "GEOADD s 0 0 a", "GEOSEARCHSTORE s k FROMLONLAT 1 1 BYRADIUS 1000 km STOREDIST", "ZCOUNT s 157.2 157.3",
		"GEORADIUS k 1 1 1000 km STORE x STOREDIST y", "ZCOUNT y 157.2 157.3", "EXISTS x", "GEORADIUSBYMEMBER absent a x x STORE y", "EXISTS y",
		"COMMAND GETKEYS GEORADIUS k 1 1 1 m COUNT 1 STOREDIST b", "COMMAND GETKEYS GEORADIUSBYMEMBER k STORE 1 m STORE store",
	} {
		clients[0].differ(strings.Fields(line)...)
	}
}

// A search reads only the ranges around its area, in pages: it takes a small part of the memory that a read of the
// whole set takes, and finds more members than a page has.
func TestGeoSearchReadsRanges(t *testing.T) {
	if !memorytest.Alone(t) {
		return
	}
	const side = 150
	_, address := startCommands(t, CommandsConfig{})
	p, add := dialPeer(t, address), []string{"GEOADD", "grid"}
	for i := range side * side {
		add = append(add, fmt.Sprint(1+float64(i%side)/100), fmt.Sprint(1+float64(i/side)/100), strconv.Itoa(i))
	}
	p.check(t, strconv.Itoa(side*side), add...)
	p.check(t, strconv.Itoa(side*side), strings.Fields("GEOSEARCHSTORE all grid FROMMEMBER 0 BYRADIUS 5000 km")...)
	p.check(t, `["22499"]`, strings.Fields("GEOSEARCH grid FROMMEMBER 0 BYRADIUS 5000 km DESC COUNT 1")...)
	cost := func(bound uint64, line string) uint64 {
		return memorytest.Allocated(bound, func() { p.check(t, `["0"]`, strings.Fields(line)...) })
	}
	whole := cost(0, "GEOSEARCH grid FROMMEMBER 0 BYRADIUS 5000 km COUNT 1")
	if near := cost(whole/10, "GEOSEARCH grid FROMMEMBER 0 BYRADIUS 1 km"); near > whole/10 {
		t.Errorf("a small area takes %d bytes, and the whole set %d", near, whole)
	}
}

// A member that keeps moving between the ranges of a search is found exactly once.
func TestGeoSearchSeesOneMoment(t *testing.T) {
	onOneGroupAndSeveral(t, func(t *testing.T, c *gridtest.Cluster) {
		mover := connectTo(t, CommandsConfig{Grid: c.Member(0)})
		mover.expect("GEOADD cars 0.01 0.01 car", `1`)
		var moving, searching sync.WaitGroup
		var done atomic.Bool
		moving.Go(func() {
			for i := 0; !done.Load(); i++ {
				mover.expect("GEOADD cars "+[]string{"-0.01 -0.01", "0.01 0.01"}[i%2]+" car", `0`)
			}
		})
		for n := range 3 {
			p := connectTo(t, CommandsConfig{Grid: c.Member(n)})
			searching.Go(func() {
				for range 10 {
					p.expect("GEOSEARCH cars FROMLONLAT 0 0 BYRADIUS 5 km", `\["car"\]`)
				}
			})
		}
		searching.Wait()
		done.Store(true)
		moving.Wait()
	})
}

// A store needs the right to write its destination, and a search or a merge the right to read each source.
func TestSweepOfSourcesAndDestinations(t *testing.T) {
	g, connect := closedDoor(t)
	root, ann := connect(), connect()
	root("AUTH " + accesstest.Add(t, g, "root", "admin") + ";GEOADD r 1 1 m;GEOADD secret 1 1 m;PFADD rh x;ACL SETUSER ann on >long-enough ~a* %R~r* +@all")
	ann("AUTH ann long-enough;GEOADD a 1 1 m")
	const area = " FROMMEMBER m BYRADIUS 1 m"
	for line, allowed := range map[string]bool{
		"GEOSEARCHSTORE a2 r" + area: true, "GEOSEARCHSTORE r2 a" + area: false, "GEOSEARCHSTORE a2 secret" + area: false,
		"GEORADIUS a 1 1 1 m STORE a2": true, "GEORADIUS a 1 1 1 m STORE a2 STOREDIST r2": false, "GEORADIUSBYMEMBER a m 1 m STORE r2": false,
		"GEORADIUS_RO r 1 1 1 m": true, "PFMERGE ah rh": true, "PFMERGE rh ah": false, "PFMERGE ah secret": false, "PFCOUNT rh secret": false,
	} {
		if got := ann(line); allowed == strings.HasPrefix(got, "-") || !allowed && !strings.HasPrefix(got, "-NOPERM") {
			t.Errorf("%s: %q", line, got)
		}
	}
}
