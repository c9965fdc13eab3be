package integration_test

import (
	"flag"
	"os"
	"runtime"
	"strconv"
	"testing"
)

// TestMain runs two tests at a time for each processor, unless -parallel says otherwise: those that
// run beside each other mostly wait for time to pass.
func TestMain(m *testing.M) {
	if err := flag.Set("test.parallel", strconv.Itoa(2*runtime.GOMAXPROCS(0))); err != nil {
		panic(err) // there is no such flag
	}
	os.Exit(m.Run())
}
