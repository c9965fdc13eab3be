package cluster

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
)

// After a crash, the groups with data may elect their leaders before the control group has applied its last entry again.
func TestARestartedMemberIsReadyOnlyWithTheCurrentState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newRig(t, 3, NodeConfig{Dir: "data", Groups: 1})
		g.start("a", "b", "c")
		g.ready()
		for round := range 8 {
			def := space.Definition{Name: fmt.Sprint("s", round), Shape: space.ShapeBytes}
			if _, err := g.nodes["a"].router.Control(t.Context(), &CreateSpace{Definition: def}); err != nil {
				t.Fatal(err)
			}
			g.crashAll()
			g.start("a", "b", "c")

			for waiting := sortedNames(g.nodes); len(waiting) > 0; time.Sleep(time.Millisecond) {
				var left []string
				for _, name := range waiting {
					status, _ := inspector{g.nodes[name]}.statusView(t.Context())
					_, known := g.nodes[name].Cluster.State().Space(def.Name)
					switch {
					case !status.Ready:
						left = append(left, name)
					case !known:
						t.Fatalf("%s is ready without space %s", name, def.Name)
					}
				}
				waiting = left
			}
			g.ready()
		}
	})
}
