package cluster

import (
	"fmt"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/internal/status/scale"
)

// A member's share includes a group only once its copy has arrived.
func TestAShareLeavesOutACopyInProgress(t *testing.T) {
	inRig(t, 1, NodeConfig{Groups: 1, Copies: 2, SnapshotLogBytes: 1 << 10}, func(t *testing.T, g *rig, r *Router) {
		g.order(&SetScale{CopyRate: 1 << 20})
		for i := range 8 {
			write(t, r, defaultSpace(t, r), fmt.Sprint(i), strings.Repeat("x", 256<<10))
		}
		if err := g.nodes["a"].replicaOf(1).Raft.Snapshot(t.Context()); err != nil {
			t.Fatal(err)
		}
		g.start("b")
		g.until("a copy is under way", func(s *scale.Status) bool { return len(s.Copies) == 1 && s.Copies[0].Done > 0 })
		if m := g.scale().Members; m[0].Share != 100 || m[1].Share != 0 || m[1].Bytes != 0 || len(m[1].Replicas) != 1 {
			t.Errorf("during the copy: %+v", m)
		}
		g.settled()
		if m := g.scale().Members; m[1].Share != 100 || m[1].Bytes != m[0].Bytes {
			t.Errorf("after the copy: %+v", m)
		}
	})
}

// A learner that gets no snapshot is not reported as idle.
func TestProgressOfACopyByTheLog(t *testing.T) {
	r := &scaleReport{all: surveys{"b": {}}}
	if c := r.replicaCopy(&scale.Group{Group: 1, Bytes: 500}, "b"); c.Total != 500 || !strings.Contains(c.Waits, "replays the log") {
		t.Errorf("%+v", c)
	}
}

// A move shows neither the progress of the previous one nor a size of zero.
func TestProgressOfAMove(t *testing.T) {
	previous := scale.Copy{Step: scale.StepDrop, Done: 9, Total: 9, Waits: "a store"}
	for name, x := range map[string]struct {
		recorded    scale.Copy
		decided     bool
		done, total int64
	}{
		"not begun":          {total: 500},
		"after another move": {recorded: previous, total: 500},
		"under way":          {recorded: scale.Copy{Step: scale.StepBegin, Done: 70, Total: 600}, done: 70, total: 600},
		"taken over":         {recorded: scale.Copy{Step: scale.StepDecide}, decided: true, done: 500, total: 500},
	} {
		c := partitionCopy(control.PartitionMove{From: 1, To: 2, Decided: x.decided}, x.recorded, 500)
		if c.Done != x.done || c.Total != x.total || c.Waits != "" {
			t.Errorf("%s: %+v", name, c)
		}
	}
}
