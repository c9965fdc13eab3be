package cluster

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/space"
)

// Once the leader's control state shows a constraint, no write gets past it, although the partitions get it a moment later.
func TestAWriteWaitsForANewConstraint(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newRig(t, 1, NodeConfig{})
		g.start("a")
		g.ready()
		r := g.nodes["a"].Router()
		made, err := r.Control(t.Context(), &CreateSpace{Definition: space.Definition{Name: "stock", Shape: space.ShapeFields}})
		if err != nil {
			t.Fatal(err)
		}
		writeQuantity := func(n int) space.Code {
			value := encoded(t, map[string]any{"qty": n})
			return one(t, r, "item", space.Op{Code: space.OpWrite, Space: made.Space, Key: []byte("item"), Value: value, Kind: space.KindFields}).Code
		}

		// Each constraint forbids a quantity that the one before it allows.
		for most := 50; most > 0; most-- {
			if code := writeQuantity(most); code != space.OK {
				t.Fatalf("%d is refused before its constraint: %v", most, code)
			}
			alter := &AlterSpace{Space: made.Space}
			control.SchemaOf(alter).AddConstraints = []space.Constraint{{Name: "most", Kind: space.Check, Condition: fmt.Sprint("qty <= ", most)}}
			if reply, err := r.Control(t.Context(), alter); err != nil || reply.Err() != nil {
				t.Fatal(err, reply.Err())
			}
			if writeQuantity(most+1) == space.OK {
				t.Fatalf("%d is accepted after its constraint", most+1)
			}
		}
	})
}
