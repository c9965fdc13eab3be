package grid

import (
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
)

// A read that waits looks once more when its watch has begun, also if that is of one partition: an
// entry may have come since its first look.
func TestWaitingReadLooksAgainOnceItFollows(t *testing.T) {
	g, err := Open(t.Context(), Config{Partitions: 4})
	if err != nil {
		t.Fatal(err)
	}
	defer g.Close()
	def, err := g.CreateSpace(t.Context(), space.Definition{Name: "seats", Routing: "hall"})
	if err != nil {
		t.Fatal(err)
	}
	for name, f := range map[string]Filter{"all partitions": Template{"row": 1}, "one partition": Template{"hall": "a"}} {
		if err := g.handle.EachArrival(t.Context(), &def, f, 10*time.Second, func() (bool, error) { return true, nil }); err != nil {
			t.Errorf("%s: it has not looked: %v", name, err)
		}
	}
}
