package integration_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/datapump/sinktest"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/grid/space"
)

// Dead letters whose values are together larger than a frame are all listed, fewer at a
// time.
func TestLargeDeadLetters(t *testing.T) {
	const letters = 25
	db := sinktest.Poison(sinktest.NewMemory())
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		ctx := t.Context()
		g := c.Dial()
		must(t, g.AddSink(ctx, grid.SinkDefinition{Name: "db", Kind: "memory", Required: true}))
		def, err := g.CreateSpace(ctx, space.Definition{Name: "raw", Shape: space.ShapeBytes})
		must(t, err)
		value := []byte(sinktest.PoisonPrefix + strings.Repeat("x", space.MaxValueBytes-100))
		for i := range letters {
			key := fmt.Appendf(nil, "{a}%d", i)
			call := &cluster.Call{
				Partition: space.PartitionOf(key, g.Partitions()),
				Ops:       []space.Op{{Code: space.OpWrite, Space: def.ID, Key: key, Value: value}},
			}
			g.Router().Do(ctx, []*cluster.Call{call})
			must(t, call.Err)
			if err := g.WaitDurable(ctx, call.Partition, call.Reply.Results[0].Version); !errors.Is(err, grid.ErrDeadLettered) {
				t.Fatalf("waiting for a change that is refused ends with %v", err)
			}
		}
		seen := 0
		for after := (grid.DeadLetterID{}); ; {
			page, err := g.DeadLetters(ctx, "db", after, 100)
			must(t, err)
			if len(page) == 0 {
				break
			}
			for i := range page {
				if want := fmt.Sprintf("{a}%d", seen); string(page[i].Key) != want || len(page[i].Value) != len(value) {
					t.Fatalf("letter %d is of %s with %d bytes, want %s", seen, page[i].Key, len(page[i].Value), want)
				}
				seen++
			}
			after = page[len(page)-1].DeadLetterID
		}
		if seen != letters {
			t.Errorf("%d letters are listed, want %d", seen, letters)
		}
	}, withSinks(map[string]grid.SinkKind{"memory": kind(db)}))
}
