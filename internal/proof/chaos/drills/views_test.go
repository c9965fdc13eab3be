//go:build proof

package drills

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
)

const createCarts = "spacegrid space create carts --key id --mode eventual"

type cart struct {
	ID string `grid:"id,key"`
	By int    `grid:"by"`
}

// withoutMajority leaves the first member alone with a write that it cannot commit.
func withoutMajority(t *testing.T) trouble {
	s := start(t, 3)
	s.run(createCarts)
	write := func() {
		s.must(errorOf(s.send(http.MethodPut, s.url(0, "/v1/spaces/carts/entries/ann"), `{"id":"ann"}`)))
	}
	write()
	s.Kill(s.Member(1), s.Member(2))
	write()
	return trouble{s, "space carts", func() { s.up() }}
}

func spaceFilling(t *testing.T) trouble {
	s := start(t, 1)
	s.run(`spacegrid space create prices --shape bytes --mode replicated --max-size 1KiB; printf %01000d 0 | spacegrid write prices k -`)
	return trouble{s, "space prices", nil}
}

// collisionsDropped has two clients write the same keys while their member is down, and more of them
// than the journal keeps.
func collisionsDropped(t *testing.T) trouble {
	s := start(t, 1, "--partitions", "1")
	clients := []*grid.Eventual[cart]{s.openCarts(), s.openCarts()}
	s.must(s.StopAll())
	for by, carts := range clients {
		for i := range 1100 {
			s.must(carts.Write(t.Context(), cart{fmt.Sprint(i), by}))
		}
	}
	s.up()
	return trouble{s, "space carts", func() {
		s.run(`while spacegrid take carts-collisions --where "op = 'write'" --limit 500; do :; done`)
	}}
}

// writesHeld has a client write by the clock of a member, which is then set back.
func writesHeld(t *testing.T) trouble {
	s := plan(t, 1)
	s.must(s.Member(0).SetClock(40 * time.Second))
	carts := s.up().openCarts()
	s.must(s.StopAll())
	s.must(carts.Write(t.Context(), cart{ID: "ann"}))
	s.must(s.Member(0).SetClock(0))
	return trouble{s.up(), "space carts", nil}
}

func (s *stage) openCarts() *grid.Eventual[cart] {
	g, err := grid.Dial(s.t.Context(), s.Member(0).Addr())
	s.must(err)
	s.t.Cleanup(func() { g.Close() })
	carts, err := grid.OpenEventual[cart](s.t.Context(), g, "carts")
	s.must(err)
	return carts
}
