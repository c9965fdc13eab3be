// Package memorytest measures the memory that code under test allocates or holds.
//
// The runtime counts only for the whole process, so a sample includes whatever other goroutines did
// meanwhile. That noise only ever adds. So a measurement is the least of five samples, and a test that
// runs a grid first moves into a process of its own with [Alone].
//
// Each measurement takes the bound that the test is going to check, and ends at the first sample within it,
// because further ones could not change the verdict. A test that compares two measurements passes 0 for the one
// that it uses as the bound. None of them may be used by parallel tests.
package memorytest

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/internal/sys/process"
)

const (
	samples = 5
	// childVariable holds the name of the test that a child process runs.
	childVariable = "SPACEGRID_TEST_ALONE"
)

// Least calls sample up to five times, until it returns at most bound, and returns the least result.
func Least[N int64 | uint64 | float64](bound N, sample func() N) N {
	least := sample()
	for n := 1; n < samples && least > bound; n++ {
		least = min(least, sample())
	}
	return least
}

// Allocated returns the least bytes that f allocates, including those that are freed again. It calls f up to five times.
// Pools are emptied between the calls, so that a later one cannot hide its cost in the buffers of an earlier one.
func Allocated(bound uint64, f func()) uint64 {
	first := true
	return Least(bound, func() uint64 {
		if !first {
			EmptyPools()
		}
		first = false
		return Sample(f)
	})
}

// Sample calls f once, and returns the bytes that the process allocated meanwhile. Use it with [Least] if each call of f
// needs a preparation.
func Sample(f func()) uint64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc
}

// Allocations returns the least result of [testing.AllocsPerRun].
func Allocations(bound float64, runs int, f func()) float64 {
	return Least(bound, func() float64 { return testing.AllocsPerRun(runs, f) })
}

// EmptyPools drops what every [sync.Pool] holds, which takes two collections.
func EmptyPools() {
	runtime.GC()
	runtime.GC()
}

// LiveHeap returns the bytes that are reachable after a collection. They include what pools hold, unless [EmptyPools] came first.
func LiveHeap() int64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

// Alone runs a top-level test in a child process, where no earlier test has left goroutines, timers or garbage:
//
//	if !memorytest.Alone(t) {
//		return
//	}
//
// In the child it returns true. In the parent it waits for the child, gives t the child's verdict and output, and returns false.
func Alone(t *testing.T) bool {
	t.Helper()
	if os.Getenv(childVariable) == t.Name() {
		return true
	}

	args := []string{"-test.run=^" + t.Name() + "$", "-test.v", fmt.Sprint("-test.short=", testing.Short())}
	if deadline, ok := t.Deadline(); ok {
		// A child that hangs times out first, and prints its own goroutines.
		args = append(args, fmt.Sprint("-test.timeout=", time.Until(deadline)/10*9))
	}
	cmd := exec.CommandContext(t.Context(), os.Args[0], args...) //nolint:gosec // this test program
	cmd.Env = append(os.Environ(), childVariable+"="+t.Name())
	cmd.SysProcAttr = process.EndWithParent(syscall.SIGKILL)
	child, err := process.StartCommand(t.Name(), filepath.Join(t.TempDir(), "log"), cmd)
	if err != nil {
		t.Fatal(err)
	}
	<-child.Ended()

	// A test program also succeeds if it has skipped the test, or has found none.
	switch output := child.Logged(); {
	case child.Err() == nil && strings.Contains(output, "--- PASS: "+t.Name()+" "):
		t.Log(output)
	case child.Err() == nil && strings.Contains(output, "--- SKIP: "+t.Name()+" "):
		t.Skip(output)
	default:
		t.Errorf("the test has not passed in its own process (%v):\n%s", child.Err(), output)
	}
	return false
}
