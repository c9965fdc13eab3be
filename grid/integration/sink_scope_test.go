package integration_test

import (
	"encoding/json"
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/gridtest"
)

// While a required sink is down, every replica trims the changes of other spaces. The sink's own survive the loss
// of each member in turn, and arrive without a resync.
func TestRequiredSinkKeepsOnlyItsSpaces(t *testing.T) {
	const retention, size, rounds, own, others = 64 << 10, 4 << 10, 3, 10, 200
	db := newJournal()
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		ctx, g := t.Context(), c.Dial()
		lines, other := openLines(t, g, "lines"), openLines(t, g, "other")
		must(t, g.AddSink(ctx, grid.SinkDefinition{Name: "db", Kind: "journal", Required: true, Spaces: []string{"lines"}}))
		must(t, g.FlushSink(ctx, "db"))
		db.down.Store(true)
		for round := range rounds {
			c.Kill(round)
			for i := range others {
				_, err := other.Write(ctx, line{ID: strconv.Itoa(i), Text: string(make([]byte, size))})
				if must(t, err); i < own {
					_, err = lines.Write(ctx, line{ID: fmt.Sprint(round, "-", i)})
					must(t, err)
				}
				time.Sleep(20 * time.Millisecond)
			}
			c.Start(round)
			c.Ready()
		}
		for i := range 3 {
			c.Await("the changelogs to be trimmed", func() bool { return changelogBytes(t, c.Member(i)) < others*size })
		}
		db.down.Store(false)
		must(t, g.FlushSink(ctx, "db"))
		if got := len(db.keys(g.Partitions(), lines.Definition().ID)); got != rounds*own {
			t.Errorf("the database has %d entries, want %d", got, rounds*own)
		}
		for i := range 3 {
			for _, s := range inspectSinks(t, c.Member(i)) {
				if s.Sink == "db" && s.Resyncs > 0 {
					t.Errorf("member %d has made %d resyncs", i, s.Resyncs)
				}
			}
		}
	}, withSinks(map[string]grid.SinkKind{"journal": kind(db)}), gridtest.WithConfig(func(c *grid.Config) {
		c.Partitions = 4
		c.Tune = func(n *cluster.NodeConfig) {
			n.RetentionBytes, n.BacklogBytes, n.SnapshotLogBytes = retention, 8*retention, 4*retention
		}
	}))
}

func changelogBytes(t *testing.T, g *grid.Grid) int {
	t.Helper()
	b, err := g.Inspect(t.Context(), g.Node().Name(), "status")
	must(t, err)
	var status struct {
		LogBytes *int `json:"log_bytes"`
	}
	must(t, json.Unmarshal(b, &status))
	return *status.LogBytes
}
