package pace

import (
	"strings"
	"testing"
	"time"
)

func TestIdleOf(t *testing.T) {
	for stat, want := range map[string]time.Duration{
		"cpu  900 10 800 200 90 0 7 5 0 0\ncpu0 450 5 400 100 45 0 3 2 0 0\n": 3 * time.Second,
		"cpu  0 0 0 0 0 0 0 0 0 0\n":                                          -1,
		"":                                                                    -1,
	} {
		if got := idleOf(strings.NewReader(stat)); got != want {
			t.Errorf("%q: %v, want %v", stat, got, want)
		}
	}
}
