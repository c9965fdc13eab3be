package web

import (
	"fmt"
	"log/slog"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/internal/proof/groupstest"
)

// serverOf returns the server of a member, without a listener.
func serverOf(t *testing.T, c *gridtest.Cluster, member int) *Server {
	s, err := New(Config{Grid: c.Member(member), Self: grid.MemberID(c.Name(member)), Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close() })
	return s
}

// Snapshots and polls show what the member has acknowledged, also in partitions that it does
// not lead. Cut off from the others, it still shows what it has.
func TestChangesShowWhatWasAcknowledged(t *testing.T) {
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		s := serverOf(t, c, 0)
		ask := func(method, path string) string {
			w := httptest.NewRecorder()
			s.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), method, path, strings.NewReader("{}")))
			if w.Code >= 300 {
				t.Fatalf("%s %s: %d %s", method, path, w.Code, w.Body)
			}
			return w.Body.String()
		}
		const all, one = "/v1/changes?wait=0s", "/v1/changes?wait=0s&spaces=default"
		polls := []string{all, one}
		for _, poll := range []string{all, one} {
			polls = append(polls, poll+"&cursor="+regexp.MustCompile(`"cursor":"([^"]+)"`).FindStringSubmatch(ask("GET", poll))[1])
		}
		written := 0
		check := func(poll string) {
			if got := strings.Count(ask("GET", poll), `"key"`); got != written {
				t.Errorf("%.50s shows %d of %d entries", poll, got, written)
			}
		}
		for _, poll := range slices.Repeat(polls, 6) {
			written++
			ask("PUT", fmt.Sprint("/v1/spaces/default/entries/k", written))
			check(poll)
		}
		c.Isolate(0)
		for _, poll := range polls {
			check(poll)
		}
		c.Heal()
	}, groupstest.PerMember)
}

// Subscribers are sent on to addresses that can be reached, though members listen on all.
func TestByeNamesReachableMembers(t *testing.T) {
	gridtest.Run(t, 2, func(t *testing.T, c *gridtest.Cluster) {
		if got := serverOf(t, c, 0).otherHTTPAddrs(); !slices.Equal(got, []string{c.Name(1) + ":7380"}) {
			t.Errorf("the others are %v", got)
		}
	}, gridtest.WithConfig(func(c *grid.Config) { c.HTTP = "0.0.0.0:7380" }))
}
