package integration_test

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/datapump/sinktest"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/internal/backup/schedule"
)

// The backup's host has no replica of one group. The backup keeps the commit stamps of that group's changes all the
// same, so an ordered sink catches up from it in the order of the commits.
func TestABackupKeepsTheStampsOfOtherMembers(t *testing.T) {
	r, j := newRig(t), &orderedJournal{Memory: sinktest.NewMemory(), partitions: 6, seen: map[string]bool{}}
	options := []gridtest.Option{r.option(time.Hour), func(c *grid.Config) {
		c.Sinks = map[string]grid.SinkKind{"journal": {
			Ordered: func(string) bool { return true }, Open: func(context.Context, grid.SinkSettings) (datapump.Sink, error) { return j, nil },
		}}
	}}
	gridtest.Run(t, 2, func(t *testing.T, c *gridtest.Cluster) {
		g := c.Dial()
		must(t, g.AddSink(t.Context(), grid.SinkDefinition{Name: "j", Kind: "journal", Required: true}))
		start(t, g, schedule.Definition{Interval: 100 * time.Millisecond})
		must(t, g.FlushSink(t.Context(), "j"))
		must(t, g.AlterSink(t.Context(), "j", grid.SinkAlteration{Paused: new(true)}))
		time.Sleep(time.Second)
		transact(t, g)
		time.Sleep(3 * time.Second)
	}, slices.Concat(options, []gridtest.Option{func(c *grid.Config) { c.Groups, c.Copies = 2, 1 }})...)
	runDurable(t, 1, func(t *testing.T, members []*grid.Grid) { must(t, resume(t, members[0])) }, append(options, r.restoring(nil))...)
	if len(j.seen) != 80 {
		t.Errorf("the sink has %d of 80 entries", len(j.seen))
	}
	next := map[int]int{} // by writer
	for _, keys := range j.transactions {
		var writer, number int
		if _, err := fmt.Sscanf(slices.Min(keys), "a%d %d", &writer, &number); err != nil || number != next[writer] || len(keys) != 2 {
			t.Fatalf("%q is not whole, or not in order: %q", keys, j.transactions)
		}
		next[writer]++
	}
}
