package geo_test

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/spacegrid/spacegrid/gateway/internal/geo"
)

// Scores and searches are compared with Redis in gateway/resp.

// The ranges of an area hold each of its points once, and a small area has a tiny part of all scores.
func TestRangesCoverTheArea(t *testing.T) {
	r, inside := rand.New(rand.NewPCG(1, 1)), 0
	for range 2000 {
		size := r.Float64() * 50_000
		a := geo.Area{Centre: geo.Point{Longitude: r.Float64()*358 - 179, Latitude: r.Float64()*140 - 70}, Radius: size, IsBox: r.IntN(2) == 0, Width: size, Height: 2 * size}
		ranges := a.Ranges()
		if share := float64(len(ranges)) * (ranges[0].Max - ranges[0].Min) / (1 << 52); share > 0.001 {
			t.Fatalf("%+v has %g of all scores", a, share)
		}
		for range 20 {
			near := func(degrees float64) float64 { return degrees + (r.Float64()-0.5)*size/25_000 }
			score := geo.Point{Longitude: near(a.Centre.Longitude), Latitude: near(a.Centre.Latitude)}.Score()
			if _, ok := a.Contains(geo.PointOf(score)); !ok {
				continue
			}
			inside++
			if holding := slices.DeleteFunc(slices.Clone(ranges), func(r geo.Range) bool { return score < r.Min || score >= r.Max }); len(holding) != 1 {
				t.Fatalf("%+v has %v in the ranges %v", a, geo.PointOf(score), holding)
			}
		}
	}
	if inside < 1000 {
		t.Errorf("only %d points were in their area", inside)
	}
}

// Any score is a point on the map, and a point moves by less than a metre when it is stored.
func FuzzPointOf(f *testing.F) {
	for _, score := range []float64{0, 3479099956230698, -1, 1e300, 1 << 53} {
		f.Add(score)
	}
	f.Fuzz(func(t *testing.T, score float64) {
		if p := geo.PointOf(score); !p.Valid() || geo.Distance(p, geo.PointOf(p.Score())) > 1 || len(p.Geohash()) != 11 {
			t.Errorf("%v", p)
		}
	})
}
