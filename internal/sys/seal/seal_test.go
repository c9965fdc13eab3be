package seal_test

import (
	"encoding/json"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spacegrid/spacegrid/internal/sys/seal"
)

func observe(t *testing.T, g *seal.Gate, s *seal.Site) {
	t.Helper()
	b, err := json.Marshal([]any{map[string]string{"name": "another backup"}, s})
	if err != nil {
		t.Fatal(err)
	}
	g.Observe(func() string { return string(b) })
}

// want checks the uses that a gate allows, each by its first letter.
func want(t *testing.T, g *seal.Gate, when, allowed string) {
	t.Helper()
	var got strings.Builder
	for u, letter := range "crsf" {
		if g.State().Refusal(seal.Use(u)) == nil {
			got.WriteRune(letter)
		}
	}
	if got.String() != allowed {
		t.Errorf("%s: %q is allowed, want %q", when, got.String(), allowed)
	}
}

// A switch ends claims, requests, acknowledgements and sinks in that order. A step counts only for its own switch, and a member
// that has seen a promotion stays sealed.
func TestPhases(t *testing.T) {
	var g seal.Gate
	site := &seal.Site{Name: "east", Generation: 1}
	phase := func(p seal.Phase, number uint64) {
		site.Seal = seal.Record{Phase: p, To: "west", Switch: number}
		observe(t, &g, site)
	}
	want(t, &g, "without a site", "crsf")
	phase("", 0)
	g.Confirm(2, true)
	want(t, &g, "unconfirmed", "")
	g.Confirm(1, false)
	want(t, &g, "confirmed", "crsf")
	phase(seal.Draining, 1)
	want(t, &g, "draining", "rsf")
	phase(seal.Switching, 1)
	want(t, &g, "switching", "sf")
	g.Advance(1, 1, seal.Fenced)
	want(t, &g, "fenced", "f")
	g.Advance(1, 1, seal.Stopped)
	g.Advance(1, 1, seal.Synced)
	want(t, &g, "stopped", "")
	phase(seal.Abandoned, 1)
	if g.Advance(1, 1, seal.Stopped) != 0 {
		t.Error("an abandoned switch takes a step")
	}
	want(t, &g, "abandoned", "")
	phase("", 1)
	want(t, &g, "given up", "crsf")
	phase(seal.Switching, 2)
	g.Advance(1, 1, seal.Stopped)
	want(t, &g, "the next switch", "sf")
	g.Replace(1, "north")
	phase("", 2)
	g.Confirm(1, true)
	want(t, &g, "replaced", "")
}

// With a MaxLag, a member serves for that long after the start of the last put, and no longer than that object says.
func TestMaxLag(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var g seal.Gate
		observe(t, &g, &seal.Site{Name: "east", Generation: 1, MaxLag: time.Minute})
		g.Confirm(1, false)
		want(t, &g, "before a put", "")
		g.Renew(1, time.Now().Add(-time.Second), 3*time.Second)
		time.Sleep(2*time.Second - 1)
		want(t, &g, "just in time", "crsf")
		time.Sleep(time.Nanosecond)
		want(t, &g, "too late", "")
		g.Confirm(1, true)
		time.Sleep(time.Hour)
		g.Renew(1, time.Now().Add(-time.Hour), time.Minute)
		want(t, &g, "forced", "crsf")
		g.Renew(1, time.Now(), time.Minute)
		time.Sleep(time.Minute)
		want(t, &g, "the next outage", "")
	})
}

func FuzzParseSite(f *testing.F) {
	f.Add(`[{"name":"dr","to":"file:///secret","site":"east","generation":2,"seal":{"phase":"replaced","to":"west","reason":"secret"}}]`)
	f.Fuzz(func(t *testing.T, text string) {
		whole, reduced := seal.ParseSite(text), seal.ParseSite(seal.ForClients(text))
		if whole.Name != reduced.Name || whole.Generation != reduced.Generation || whole.Seal.Phase != reduced.Seal.Phase || reduced.Seal.Reason != "" {
			t.Errorf("%+v is reduced to %+v", whole, reduced)
		}
	})
}
