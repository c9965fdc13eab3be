package web

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/proof/groupstest"
	"github.com/spacegrid/spacegrid/internal/status/overview"
)

// answerOf returns the body of an answer that has a status.
func answerOf(t *testing.T, s *Server, status int, method, path string) string {
	t.Helper()
	w := httptest.NewRecorder()
	s.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), method, path, strings.NewReader("{}")))
	if w.Code != status {
		t.Fatalf("%s %s: %d %s", method, path, w.Code, w.Body)
	}
	return w.Body.String()
}

func getJSON[T any](t *testing.T, s *Server, path string) (v T) {
	t.Helper()
	if err := json.Unmarshal([]byte(answerOf(t, s, 200, "GET", path)), &v); err != nil {
		t.Fatal(err)
	}
	return v
}

// A request is counted where it came in, and not again where it is passed on to.
func TestRequestsAreCountedAtTheirDoor(t *testing.T) {
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		doors := []*Server{serverOf(t, c, 0), serverOf(t, c, 1), serverOf(t, c, 2)}
		client := c.Dial()
		def, err := client.Describe(t.Context(), grid.DefaultSpace)
		if err != nil {
			t.Fatal(err)
		}
		b := client.NewBatch()
		for i := range 30 {
			answerOf(t, doors[i%3], 204, "PUT", fmt.Sprint("/v1/spaces/default/entries/", i))
			answerOf(t, doors[i%2], 200, "GET", fmt.Sprint("/v1/spaces/default/entries/", i))
			b.Do(space.Op{Code: space.OpWrite, Mode: space.ModeInsert, Kind: space.KindBytes, Space: def.ID, Key: fmt.Append(nil, i+20), Value: []byte("v")})
			b.Get(def.ID, fmt.Append(nil, -i))
		}
		if err := client.Run(t.Context(), b); err != nil {
			t.Fatal(err)
		}
		got := map[string]int{}
		for _, s := range doors {
			for line := range strings.Lines(answerOf(t, s, 200, "GET", "/metrics")) {
				if part := strings.Split(line, `"`); part[0] == "spacegrid_ops_total{door=" {
					n, _ := strconv.Atoi(strings.Trim(part[6], "} \n"))
					got[part[1]+" "+part[3]+" "+part[5]] += n
				}
			}
		}
		want := map[string]int{
			"http write ok": 30, "http read ok": 30, "member write ok": 20, "member write exists": 10, "member read ok": 1, "member read not_found": 29,
		}
		if !maps.Equal(got, want) {
			t.Errorf("counted %v, want %v", got, want)
		}
	}, groupstest.PerMember)
}

// The overview counts entries once, names a member that is gone, in the metrics and the events
// too, and forgets the alarm when the member is back.
func TestOverviewFollowsAMemberThatDies(t *testing.T) {
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		s := serverOf(t, c, 0)
		for i := range 40 {
			answerOf(t, s, 204, "PUT", fmt.Sprint("/v1/spaces/default/entries/", i))
		}
		var v overview.View
		away := func() bool {
			v = getJSON[overview.View](t, s, "/v1/overview")
			return slices.ContainsFunc(v.Alarms, func(a overview.Alarm) bool { return a.Name == "member-away" && a.Where == "member m3" })
		}
		if away() || v.Spaces[0].Entries != 40 || len(v.Members) != 3 {
			t.Fatalf("in peace: %+v", v)
		}
		time.Sleep(time.Second) // followers apply the last write
		c.Kill(2)
		c.Await("the alarm", away)
		if m := v.Members[2]; m.Entries != nil || m.Memory != nil || v.Spaces[0].Entries != 40 {
			t.Errorf("without m3: %+v, %+v", m, v.Spaces[0].Size)
		}
		for path, want := range map[string]string{"/metrics": `spacegrid_alarm{name="member-away"} 1`, "/v1/events": "m3 does not answer."} {
			if got := answerOf(t, s, 200, "GET", path); !strings.Contains(got, want) {
				t.Errorf("%s lacks %s: %s", path, want, got)
			}
		}
		c.Start(2)
		c.Await("its end", func() bool { return !away() })
	}, groupstest.PerMember)
}

// Pages have every entry once, and what is wrong with a request is said.
func TestPagesAndTheirRefusals(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		s := serverOf(t, c, 0)
		for i := range 40 {
			answerOf(t, s, 204, "PUT", fmt.Sprint("/v1/spaces/default/entries/", i))
		}
		var keys []string
		for next := "0:0"; next != ""; {
			page := getJSON[struct {
				Entries []struct{ Key string }
				Next    string
			}](t, s, "/v1/spaces/default/page?limit=7&after="+next)
			if next = page.Next; len(page.Entries) > 7 {
				t.Errorf("a page has %d entries", len(page.Entries))
			}
			for _, e := range page.Entries {
				keys = append(keys, e.Key)
			}
		}
		if slices.Sort(keys); len(keys) != 40 || len(slices.Compact(keys)) != 40 {
			t.Errorf("the pages have %v", keys)
		}
		for request, status := range map[string]int{
			"GET /v1/spaces/default/page?limit=201": 400, "GET /v1/spaces/default/page?after=x": 400, "GET /v1/spaces/none/page": 404,
			"GET /v1/spaces/default/page?after=9999:0": 200, "GET /v1/events?after=-1": 400, "GET /v1/history?after=9223372036854775807": 200,
			"POST /v1/sinks": 403, "PATCH /v1/sinks/a": 403, "DELETE /v1/sinks/a": 403, "POST /v1/sinks/a/resync": 403, "GET /": 200,
			"POST /v1/sinks/none/pause": 404, "POST /v1/sinks/none/flush": 404, "GET /v1/sinks/none/letters": 404,
			"POST /v1/sinks/none/letters/7/replay": 400, "DELETE /v1/sinks/none/letters/9999:1": 400,
		} {
			method, path, _ := strings.Cut(request, " ")
			answerOf(t, s, status, method, path)
		}
	})
}
