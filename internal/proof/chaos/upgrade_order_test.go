//go:build proof

package chaos

import (
	"fmt"
	"testing"
)

// Whatever is drawn: a member only changes to the build that it does not have, one is killed
// in the middle, one goes back, and at the end all have this build. The same seed draws the
// same.
func TestOrders(t *testing.T) {
	orders := map[string]bool{}
	for seed := range uint64(200) {
		members := 3 + int(seed%3)
		drawn := drawOrder(orderRand(seed), members)
		if again := drawOrder(orderRand(seed), members); fmt.Sprint(drawn) != fmt.Sprint(again) {
			t.Fatalf("seed %d draws %v and %v", seed, drawn, again)
		}
		orders[fmt.Sprint(drawn)] = true
		for _, order := range [][]phase{wholeOrder(orderRand(seed), members), drawn} {
			is := make([]build, members)
			back := 0
			for _, p := range order {
				killed := 0
				for _, c := range p.changes {
					if is[c.member] == c.to {
						t.Errorf("seed %d: m%d has that build already: %v", seed, c.member+1, order)
					}
					is[c.member] = c.to
					if c.to == released {
						back++
					}
					if c.killed {
						killed++
					}
				}
				if last := p.changes[len(p.changes)-1]; p.away && (last.killed || len(p.changes) != members) {
					t.Errorf("seed %d: not all change while one is away: %v", seed, p)
				}
				if killed != 1 {
					t.Errorf("seed %d: %d members are killed: %v", seed, killed, p)
				}
			}
			for member, b := range is {
				if b != current {
					t.Errorf("seed %d: m%d ends with the %s build: %v", seed, member+1, b, order)
				}
			}
			if back == 0 {
				t.Errorf("seed %d: nobody goes back: %v", seed, order)
			}
		}
	}
	if len(orders) < 150 {
		t.Errorf("200 seeds draw %d orders", len(orders))
	}
}
