//go:build proof

package drills

import (
	"flag"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

var calmFor = flag.Duration("calm", 10*time.Minute, "how long the healthy cluster is watched")

// A healthy cluster under load raises nothing, on any member or in Prometheus, while its members
// are restarted one by one: only that the one that is down does not answer. Clients behind a
// balancer that asks /readyz every second never fail, though they repeat nothing.
func TestCalm(t *testing.T) {
	all := figures(t)
	s, _ := shop(t, "--drain-delay", "3s")
	prometheus := s.prometheus("5s")
	s.client.Transport = &http.Transport{DisableKeepAlives: true} // a connection that is kept would hide a closed port
	var down atomic.Value
	down.Store("")
	var ready [3]atomic.Bool
	var looks, away, written, failed, wrong atomic.Int64
	var told sync.Map
	for i := range ready {
		s.repeat(time.Second, func(int) { ready[i].Store(s.get(s.url(i, "/readyz"), nil) == nil) })
		s.repeat(time.Second, func(int) {
			v, err := s.view(i)
			if err == nil {
				looks.Add(1)
			}
			for _, a := range v.Alarms {
				if a.Name == "member-away" && a.Where == down.Load() {
					away.Add(1)
				} else if _, again := told.Swap(a.Name+a.Where, true); !again {
					wrong.Add(1)
					t.Errorf("false alarm on %s: %+v", v.By, a)
				}
			}
		})
		s.repeat(30*time.Millisecond, func(n int) {
			if !ready[i].Load() {
				return
			}
			written.Add(1)
			if _, err := s.send(http.MethodPost, s.url(i, "/v1/spaces/orders/entries"), fmt.Sprintf(`{"id":"%d-%d","buyer":"ada"}`, i, n)); err != nil && failed.Add(1) < 5 {
				t.Error(err)
			}
		})
	}
	for _, m := range s.All() {
		time.Sleep(*calmFor / 4)
		down.Store("member " + m.Name())
		s.must(m.Stop())
		time.Sleep(2 * time.Second)
		s.up()
		time.Sleep(3 * time.Second) // until the views of before are gone
		down.Store("")
	}
	time.Sleep(*calmFor / 4)
	fired, err := prometheus.query(`count_over_time(ALERTS{alertstate="firing"}[1d])`)
	if err != nil || len(fired) > 0 || away.Load() == 0 {
		t.Errorf("alerts %v, %v; a member that was down was seen %d times", fired, err, away.Load())
	}
	all["seconds"], all["restarts"], all["views"], all["false_alarms"] = calmFor.Seconds(), s.Members(), looks.Load(), wrong.Load()
	all["writes"], all["failed_writes"], all["alerts"] = written.Load(), failed.Load(), len(fired)
}
