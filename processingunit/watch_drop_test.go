package processingunit_test

import (
	"context"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/processingunit"
)

// TestAWatchFollowsARecreatedSpace from its first entry on.
func TestAWatchFollowsARecreatedSpace(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		var d diary
		c.Deploy(func() *processingunit.Unit {
			u := processingunit.New("ears")
			processingunit.Watch(u, "hear", processingunit.Space[counter](u, "counters"), func(_ context.Context, ch processingunit.Change[counter]) error {
				d.note(ch.Key, ch.Value.N)
				return nil
			}, options{})
			return u
		})
		g := c.Member(0)
		must(counters(t, g, "counters").Write(t.Context(), counter{"old", 1}))
		time.Sleep(2 * time.Second)
		must(0, g.DropSpace(t.Context(), "counters"))
		time.Sleep(2 * time.Second)
		must(counters(t, g, "counters").Write(t.Context(), counter{"new", 2}))
		time.Sleep(10 * time.Second)
		d.want(t, "", "old 1", "new 2")
	})
}
