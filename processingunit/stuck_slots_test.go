package processingunit_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/internal/proof/groupstest"
	"github.com/spacegrid/spacegrid/internal/status/overview"
	"github.com/spacegrid/spacegrid/processingunit"
)

// A member whose slots are all held by abandoned runs serves no call, which is an alarm until one of them returns.
func TestRunsThatNeverReturnRaiseAnAlarm(t *testing.T) {
	groupstest.RunBoth(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		type request struct {
			ID string `grid:"id,key"`
		}
		hang, release := processingunit.Method[request, bool]{Unit: "stuck", Name: "hang"}, make(chan struct{})
		defer close(release)
		c.Deploy(func() *processingunit.Unit {
			u := processingunit.NewWith("stuck", processingunit.Config{Runs: 2, Timeout: time.Second})
			hang.Handle(u, func(context.Context, *grid.Tx, request) (bool, error) {
				<-release
				return true, nil
			})
			return u
		})
		alarm := func() string {
			var v *overview.View
			for range 3 { // it is raised once it has lasted
				time.Sleep(10 * time.Second)
				v = must(c.Member(0).Node().Monitor().View(t.Context()))
			}
			return alarmText(v, "unit-unready")
		}

		g := c.Dial()
		for _, full := range []bool{false, true} {
			if _, err := hang.Call(t.Context(), g, request{"a"}); err == nil {
				t.Fatal("the call has not timed out")
			}
			if text := alarm(); strings.Contains(text, "timed out and not returned") != full {
				t.Errorf("all slots are held: %t, and the alarm is %q", full, text)
			}
		}
		release <- struct{}{}
		if text := alarm(); text != "" {
			t.Errorf("with a free slot, the alarm is %q", text)
		}
	})
}
