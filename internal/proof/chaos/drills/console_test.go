//go:build proof

package drills

import (
	"encoding/json"
	"flag"
	"fmt"
	"math"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/proof/programtest"
)

var shots = flag.String("shots", "", "folder for pictures of the console")

// The console works in Chromium: with a shop under load, in a closed grid, and while a partition
// moves. The scripts in browser say how.
func TestConsole(t *testing.T) { tour(t, "console.js") }

// Every page is photographed, narrow and wide, light and dark.
func TestConsoleShots(t *testing.T) { tour(t, "shots.js") }

func tour(t *testing.T, script string) {
	all := figures(t)
	t.Run("closed", func(t *testing.T) {
		s := plan(t, 1).closed()
		s.run(`echo 'a long pässword' | spacegrid user add ann read:default --password-stdin
			spacegrid space create hidden; spacegrid write default greeting hello`)
		s.must(errorOf(s.send(http.MethodPost, s.url(0, "/v1/sinks"), `{"name":"copy","kind":"writer","config":"address: `+s.free(1)[0]+`"}`)))
		s.browse("login.js", all)
		s.must(errorOf(s.send(http.MethodPatch, s.url(0, "/v1/sinks/copy"), `{"paused":false}`)))
		s.must(errorOf(s.send(http.MethodDelete, s.url(0, "/v1/sinks/copy"), "")))
	})
	t.Run("moves", func(t *testing.T) {
		s := start(t, 3, "--dir", "")
		s.run("spacegrid scale set --moves manual --copy-rate 1MiB")
		s.fill(5000, 10)
		client := s.redis(0)
		for i, n := 0, 0; n < 200; i++ {
			if key := fmt.Sprint("large", i); space.PartitionOf([]byte(key), 64) == 0 {
				s.must(client.Set(t.Context(), key, make([]byte, 1<<16), 0).Err())
				n++
			}
		}
		s.browse("moves.js", all)
	})
	t.Run("views", func(t *testing.T) { collisionsDropped(t).browse("views.js", all) })
	t.Run("call", func(t *testing.T) { hotel(t).browse("call.js", all) })
	t.Run("shop", func(t *testing.T) { busyShop(t).browse(script, all) })
}

// busyShop returns a shop with orders that come in waves, and with keys that are hard to show.
func busyShop(t *testing.T) *stage {
	s, _ := shop(t, "--cluster", "shop")
	s.run("spacegrid space create long-keys --key id; spacegrid space create notes --shape any; spacegrid take orders o-1")
	order := func(i int) string {
		return fmt.Sprintf(`{"id":"o-%d","buyer":%q,"status":%q,"show":%q,"seats":%d,"price":%.2f}`, 10000+i,
			[]string{"Ada", "Grace", "Edsger", "Barbara", "Leslie", "Nancy", "Tony"}[i%7], []string{"open", "paid", "shipped"}[i%3],
			[]string{"The Magic Flute", "Swan Lake", "Hamlet", "Carmen", "Peer Gynt"}[i%5], 1+i%4, 12+float64(i*37%400)/2)
	}
	post := func(space string, from, n int, entry func(int) string) error {
		entries := make([]string, n)
		for i := range entries {
			entries[i] = entry(from + i)
		}
		return errorOf(s.send(http.MethodPost, s.url(0, "/v1/spaces/"+space+"/entries"), "["+strings.Join(entries, ",")+"]"))
	}
	for i := 0; i < 10_000; i += 500 {
		s.must(post("orders", i, 500, order))
		s.must(post("long-keys", i, 500, func(i int) string { return fmt.Sprintf(`{"id":"%05d%s"}`, i, strings.Repeat("k", 1019)) }))
	}
	pipe := s.redis(0).Pipeline()
	s.repeat(200*time.Millisecond, func(i int) {
		post("orders", 10_000+3*i, 3, order)
		for n := range 150 + int(60*math.Sin(float64(i)/25)) {
			if pipe.Get(t.Context(), fmt.Sprint("cart:", n)); n%3 == 0 {
				pipe.Incr(t.Context(), fmt.Sprint("cart:", (i*n)%2000))
			}
		}
		pipe.Exec(t.Context())
	})
	return s
}

// browse runs a script of the folder browser, and adds the figures that it prints.
func (s *stage) browse(script string, all map[string]any) {
	programtest.Need(s.t, "node")
	if os.Getenv("CHROMIUM") == "" {
		programtest.Need(s.t, "chromium")
	}
	c := exec.CommandContext(s.t.Context(), "node", "browser/"+script)
	c.Env = append(os.Environ(), "CONSOLE="+s.url(0, "/"), "SPACEGRID_ADDR="+s.Member(0).Addr(), "SHOTS="+*shots, "ALLOW_NOBODY="+allowNobody)
	for _, m := range s.All() {
		c.Env = append(c.Env, fmt.Sprint("PID_", m.Name(), "=", m.PID()))
	}
	c.Stderr = os.Stderr
	out, err := c.Output()
	s.must(err)
	s.must(json.Unmarshal(out, &all))
}
