//go:build proof

package drills

import (
	"flag"
	"fmt"
	"math"
	"runtime"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

var pairs = flag.Int("pairs", 30, "how often throughput is measured with and without those who look")

const (
	pages, scrapers = 20, 2
	// window is how often a page asks. The scrapers are as eager.
	window = 2 * time.Second
	// mostCost is the share of throughput that looking may cost.
	mostCost = 0.02
)

// Twenty open pages and two scrapers cost at most 2% of the throughput. The pages are their
// requests: twenty browsers on the members' processors would measure Chromium.
//
// Throughput varies by more than that by itself, so the drill fails if the pairs show a higher cost
// beyond two standard errors, or if the members spend more than that share of the machine on it.
func TestCostOfLooking(t *testing.T) {
	all, s := figures(t), start(t, 3, "--dir", "")
	const keys, idleWindows = 20_000, 8
	s.fill(keys, 100)
	spent := func(looking bool) float64 {
		before := s.scraped()["process_cpu_seconds_total"]
		for range idleWindows {
			s.pass(looking)
		}
		return (s.scraped()["process_cpu_seconds_total"] - before) / (idleWindows * window).Seconds() / float64(runtime.NumCPU())
	}
	share := spent(true) - spent(false)

	var done atomic.Int64
	for c := range 12 {
		pipe := s.redis(c % 3).Pipeline()
		s.repeat(time.Microsecond, func(i int) {
			for n := range 8 {
				pipe.Set(t.Context(), strconv.Itoa((c*1000+i*8+n)%keys), "value", 0)
				pipe.Get(t.Context(), strconv.Itoa((c*777+i*8+n)%keys))
			}
			if replies, err := pipe.Exec(t.Context()); err == nil {
				done.Add(int64(len(replies)))
			}
		})
	}
	s.pass(true)
	var sum, squares, plain float64
	for i := range *pairs {
		rate := map[bool]float64{}
		for _, looking := range []bool{i%2 == 0, i%2 != 0} {
			before, began := done.Load(), time.Now()
			s.pass(looking)
			rate[looking] = float64(done.Load()-before) / time.Since(began).Seconds()
		}
		t.Logf("%.0f a second alone, %.0f looked at", rate[false], rate[true])
		x := math.Log(rate[true] / rate[false])
		sum, squares, plain = sum+x, squares+x*x, plain+rate[false]
	}
	n := float64(*pairs)
	ratio, doubt := math.Exp(sum/n), math.Sqrt((squares-sum*sum/n)/(n-1)/n)
	if ratio+2*doubt < 1-mostCost || share > mostCost {
		t.Error("looking costs too much")
	}
	round := func(x float64) float64 { return math.Round(x*1e4) / 1e4 }
	all["pairs"], all["ops_per_s"], all["ratio"], all["standard_error"], all["share_of_processors"] = n, int(plain/n), round(ratio), round(doubt), round(share)
}

// pass lets a window go by, in which every page and scraper asks once if they are looking.
func (s *stage) pass(looking bool) {
	var asking sync.WaitGroup
	for i := 0; looking && i < pages+scrapers*s.Members(); i++ {
		asking.Go(func() {
			time.Sleep(window * time.Duration(i) / 30)
			paths := []string{"/v1/overview", fmt.Sprint("/v1/history?after=", time.Now().Add(-window).UnixMilli())}
			if i >= pages {
				paths = []string{"/metrics"}
			}
			for _, path := range paths {
				if err := s.get(s.url(i%s.Members(), path), nil); err != nil {
					s.t.Error(err)
				}
			}
		})
	}
	time.Sleep(window)
	asking.Wait()
}

// With five million entries in a space, a page of them and the overview come within a second.
func TestLargeSpace(t *testing.T) {
	const entries = 5_000_000
	all, s := figures(t), start(t, 1, "--dir", "")
	s.fill(entries, 8)
	for name, path := range map[string]string{
		"first_page": "/v1/spaces/default/page", "middle_page": "/v1/spaces/default/page?after=31:40000", "overview": "/v1/overview", "metrics": "/metrics",
	} {
		began := time.Now()
		s.must(s.get(s.url(0, path), nil))
		took := time.Since(began)
		if all[name+"_ms"] = float64(took.Microseconds()) / 1000; took > time.Second {
			t.Errorf("%s took %s", path, took)
		}
	}
	v, err := s.view(0)
	s.must(err)
	if all["entries"] = v.Spaces[0].Entries; v.Spaces[0].Entries != entries {
		t.Error("the overview has another count")
	}
}
