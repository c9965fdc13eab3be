//go:build proof

package drills

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/gateway/web"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/processingunit"
)

// queueVisitors runs a worker with a waiting room, to which visitors keep coming from one address. It returns the address of the
// worker's HTTP port.
func (s *stage) queueVisitors() string {
	u := processingunit.New("box")
	processingunit.WaitingRoom(u, "sale", processingunit.RoomOptions{Active: 1, PerAddress: 5})
	u.HTTP("GET /", http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	g, err := grid.Dial(s.t.Context(), s.Member(0).Addr())
	s.must(err)
	s.t.Cleanup(func() { g.Close() })
	s.must(u.DeployWorkers(s.t.Context(), g))
	port, err := web.New(web.Config{Grid: g})
	s.must(err)
	server := httptest.NewServer(port)
	s.t.Cleanup(func() {
		server.Close()
		s.must(port.Close())
	})
	s.repeat(time.Second, func(int) {
		u.ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(s.t.Context(), http.MethodGet, "/", http.NoBody))
	})
	return server.Listener.Addr().String()
}

func roomRefusing(t *testing.T) trouble {
	s := start(t, 3)
	s.queueVisitors()
	return trouble{s, "room box/sale", nil}
}
