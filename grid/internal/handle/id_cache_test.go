package handle

import (
	"testing"
	"time"
)

// drawIDs takes ids from a cache at a steady rate, and returns how many requests that took and how many ids they got.
func drawIDs(t *testing.T, c *idCache, from time.Time, ids int, pause time.Duration) (requests int, drawn int64) {
	t.Helper()
	last := int64(0)
	for i := range ids {
		now := from.Add(time.Duration(i) * pause)
		id, ask, block := c.take(idCacheKey{space: "orders"}, 1, now)
		if ask > 0 {
			requests++
			got := make([]int64, ask)
			for j := range got {
				drawn++
				got[j] = drawn
			}
			if id = got[0]; block != nil {
				id = c.fill(block, got, now)
			}
		}
		if id <= last {
			t.Fatalf("id %d follows %d", id, last)
		}
		last = id
	}
	return requests, drawn
}

// A slow program asks for each id and leaves no gap. A fast one rarely asks, and wastes few ids.
func TestIDBlocksFollowTheDemand(t *testing.T) {
	start := time.Unix(0, 0)
	if requests, drawn := drawIDs(t, new(idCache), start, 500, 50*time.Millisecond); requests != 500 || drawn != 500 {
		t.Errorf("20 ids a second: %d requests for %d ids, want 500 of each", requests, drawn)
	}
	if requests, drawn := drawIDs(t, new(idCache), start, 20_000, 200*time.Microsecond); requests > 200 || drawn > 20_000+2*maxCachedIDs {
		t.Errorf("5,000 ids a second: %d requests for %d ids", requests, drawn)
	}
}

// A cached id is not given out after a change of the control state, or after idWindow.
func TestCachedIDsExpire(t *testing.T) {
	start := time.Unix(0, 0)
	for name, next := range map[string]struct {
		version uint64
		at      time.Time
		cached  bool
	}{"at once": {1, start, true}, "another state": {2, start, false}, "late": {1, start.Add(idWindow), false}} {
		c := new(idCache)
		drawIDs(t, c, start, 1000, 0)
		id, ask, block := c.take(idCacheKey{space: "orders"}, next.version, next.at)
		if block != nil {
			id = c.fill(block, []int64{-1}, next.at)
		}
		if (id > 0) != next.cached {
			t.Errorf("%s: gets id %d, and asks for %d", name, id, ask)
		}
	}
}

// While one caller waits for the next block, the others still get ids.
func TestIDsAreServedDuringARequest(t *testing.T) {
	c, now := new(idCache), time.Unix(0, 0)
	drawIDs(t, c, now, 5000, 0)
	for ask := 0; ask == 0; {
		_, ask, _ = c.take(idCacheKey{space: "orders"}, 1, now)
	}
	for range maxCachedIDs / 2 {
		if _, ask, _ := c.take(idCacheKey{space: "orders"}, 1, now); ask != 0 {
			t.Fatalf("a caller asks for %d ids", ask)
		}
	}
}
