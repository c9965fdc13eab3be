package memorytest_test

import (
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"

	"github.com/spacegrid/spacegrid/internal/proof/memorytest"
)

// Noise in four of five samples is ignored, and no sample follows one that is within the bound.
func TestLeast(t *testing.T) {
	for _, c := range []struct {
		samples     []int64
		bound, want int64
	}{
		{[]int64{3}, 3, 3},
		{[]int64{9, 8, 9, 9, 2}, 3, 2},
		{[]int64{9, 5, 7, 8, 9}, 3, 5},
	} {
		left := c.samples
		got := memorytest.Least(c.bound, func() int64 {
			next := left[0]
			left = left[1:]
			return next
		})
		if got != c.want || len(left) > 0 {
			t.Errorf("%v: %d with %v left, want %d", c.samples, got, left, c.want)
		}
	}
}

// A buffer that goes into a pool counts in every sample.
func TestPoolsHideNothing(t *testing.T) {
	const size = 1 << 20
	pool := sync.Pool{New: func() any { return new([size]byte) }}
	if got := memorytest.Allocated(size/2, func() { pool.Put(pool.Get()) }); got < size {
		t.Errorf("%d bytes, want at least %d", got, size)
	}
}

// A test gets the verdict and the output of its child process.
func TestAlone(t *testing.T) {
	const variable = "SPACEGRID_TEST_VERDICT"
	if verdict := os.Getenv(variable); verdict != "" {
		if memorytest.Alone(t) {
			map[string]func(...any){"PASS": t.Log, "SKIP": t.Skip, "FAIL": t.Error}[verdict]("from the child")
		}
		return
	}
	for _, verdict := range []string{"PASS", "SKIP", "FAIL"} {
		cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestAlone$", "-test.v")
		cmd.Env = append(os.Environ(), variable+"="+verdict)
		b, err := cmd.CombinedOutput()
		output := string(b)
		if (err != nil) != (verdict == "FAIL") || !strings.Contains(output, "\n--- "+verdict+": TestAlone ") || !strings.Contains(output, "from the child") {
			t.Errorf("%s: %v\n%s", verdict, err, output)
		}
	}
}
