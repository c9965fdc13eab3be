package cli

import (
	"testing"
	"time"
)

// The first few rows give no estimate of the time left, unless they have taken long.
func TestTimeLeft(t *testing.T) {
	for _, c := range []struct {
		spent, want time.Duration
		done        int64
	}{{5 * time.Second, 0, 3}, {time.Second, 4 * time.Second, 1000}, {10 * time.Second, 990 * time.Second, 50}} {
		if left, known := timeLeft(c.spent, c.done, 5000); left != c.want || known != (c.want > 0) {
			t.Errorf("%+v: %v, %v", c, left, known)
		}
	}
}
