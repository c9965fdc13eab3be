//go:build proof

package bench

import (
	"slices"
	"testing"
	"time"
)

// Callers of one entry are measured everywhere, and none of them fails.
func TestHot(t *testing.T) {
	t.Parallel()
	redisServer(t) // it is compared with
	report, err := Hot(t.Context(), HotConfig{Callers: []int{1, 40}, Load: Load{Warmup: 50 * time.Millisecond, Duration: 300 * time.Millisecond}})
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for i := range report.Cells {
		c := &report.Cells[i]
		names = append(names, c.Name)
		if c.Result.Ops == 0 || c.Result.Failed > 0 || c.Result.Unanswered > 0 || c.Result.Missed == c.Result.Ops {
			t.Errorf("%s at %s: %+v", c.Name, c.Target, c.Result)
		}
		if _, counted := c.Result.Figures[figureConflicts]; !counted {
			t.Errorf("%s at %s: conflicts are not counted", c.Name, c.Target)
		}
	}
	want := []string{
		"hot-bid-1", "hot-change-1", "hot-seat-1", "hot-transact-1", "hot-bid-1", "hot-change-1", "hot-seat-1", "hot-transact-1", "hot-bid-1", "hot-bid-1",
		"hot-bid-40", "hot-change-40", "hot-seat-40", "hot-transact-40", "hot-bid-40", "hot-change-40", "hot-seat-40", "hot-transact-40", "hot-bid-40", "hot-bid-40",
	}
	if !slices.Equal(names, want) {
		t.Errorf("cells %v", names)
	}
	if len(report.Ratios) != 12 {
		t.Errorf("ratios %+v", report.Ratios)
	}
}

// The first free seat is the first one that is not sold, over the end of a byte.
func TestFirstFreeSeat(t *testing.T) {
	for _, x := range []struct {
		sold []byte
		want int
	}{{[]byte{0, 0}, 0}, {[]byte{7, 0}, 3}, {[]byte{255, 0}, 8}, {[]byte{255, 255}, 16}} {
		if n := firstFree(x.sold); n != x.want {
			t.Errorf("%v: %d, want %d", x.sold, n, x.want)
		}
	}
}
