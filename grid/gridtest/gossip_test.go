package gridtest_test

import (
	"testing"

	"go.uber.org/goleak"

	"github.com/spacegrid/spacegrid/grid/gridtest"
)

// A cluster on the real clock leaves no goroutine behind, although the probes of an isolated member get no answer.
func TestEndOnTheRealClock(t *testing.T) {
	defer goleak.VerifyNone(t, goleak.IgnoreCurrent())
	t.Run("cluster", func(t *testing.T) { gridtest.New(t, 3).Isolate(0) })
}
