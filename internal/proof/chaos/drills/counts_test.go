//go:build proof

package drills

import (
	"fmt"
	"maps"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/spacegrid/spacegrid/grid"
)

// What clients of all three ports count, at once and on all members, is what the metrics sum up to.
func TestCounts(t *testing.T) {
	const callers, rounds = 12, 200
	all, s, ctx := figures(t), start(t, 3, "--dir", ""), t.Context()
	g, err := s.Connect(ctx)
	s.must(err)
	defer g.Close()
	type item struct {
		ID string `grid:"id,key"`
	}
	items, err := grid.OpenSpace[item](ctx, g, "items")
	s.must(err)
	_, err = s.AwaitSpread(ctx, 3)
	s.must(err)
	before := s.counted()

	var mu sync.Mutex
	sent, total := map[string]int{}, map[string]int{}
	count := func(door, op, result string, err error) {
		if (err == nil) != (result == "ok") {
			t.Errorf("%s %s: %v, want %s", door, op, err, result)
		}
		mu.Lock()
		defer mu.Unlock()
		sent[door+" "+op+" "+result]++
		total[door]++
	}
	var calling sync.WaitGroup
	for c := range callers {
		pipe := s.redis(c % 3).Pipeline()
		count("resp", "connection", "ok", nil) // its HELLO
		calling.Go(func() {
			for i := range rounds {
				key := fmt.Sprint(c, "-", i)
				for range 1 + i%8 {
					pipe.Set(ctx, key, "text", 0)
					pipe.Get(ctx, key)
					pipe.Incr(ctx, key)
					pipe.Del(ctx, key)
				}
				replies, _ := pipe.Exec(ctx)
				for n, r := range replies {
					count("resp", []string{"write", "read", "change", "take"}[n%4], []string{"ok", "ok", "invalid", "ok"}[n%4], r.Err())
				}
				for _, r := range [][3]string{{"PUT", "write", "ok"}, {"GET", "read", "ok"}, {"DELETE", "take", "ok"}, {"GET", "read", "not_found"}} {
					count("http", r[1], r[2], errorOf(s.send(r[0], s.url(i%3, "/v1/spaces/default/entries/"+key), "{}")))
				}
				count("member", "write", "ok", errorOf(items.Write(ctx, item{key})))
				count("member", "write", "exists", errorOf(items.Write(ctx, item{key}, grid.IfAbsent())))
				count("member", "read", "ok", errorOf(items.Read(ctx, key)))
				count("member", "take", "ok", errorOf(items.Delete(ctx, key)))
				count("member", "read", "not_found", errorOf(items.Read(ctx, key)))
			}
		})
	}
	calling.Wait()
	for range s.All() {
		count("http", "metrics", "ok", nil) // the scrape before
	}
	counted, sums := s.counted(), map[string]int{}
	for key := range counted {
		counted[key] -= before[key]
		sums[strings.Fields(key)[0]] += counted[key]
	}
	if maps.DeleteFunc(counted, func(_ string, n int) bool { return n == 0 }); !maps.Equal(sent, counted) {
		t.Errorf("clients: %v\nmetrics: %v", sent, counted)
	}
	all["clients"], all["metrics"] = total, sums
}

func errorOf[T any](_ T, err error) error { return err }

// scraped returns the sums of the members' series.
func (s *stage) scraped() map[string]float64 {
	sums := map[string]float64{}
	for i := range s.Members() {
		text, err := s.send(http.MethodGet, s.url(i, "/metrics"), "")
		s.must(err)
		for line := range strings.Lines(string(text)) {
			name, value, _ := strings.Cut(strings.TrimSpace(line), " ")
			n, _ := strconv.ParseFloat(value, 64)
			sums[name] += n
		}
	}
	return sums
}

// counted returns the requests of all members by "door op result".
func (s *stage) counted() map[string]int {
	counts := map[string]int{}
	for name, n := range s.scraped() {
		if part := strings.Split(name, `"`); part[0] == "spacegrid_ops_total{door=" {
			counts[part[1]+" "+part[3]+" "+part[5]] = int(n)
		}
	}
	return counts
}
