package main

import (
	"testing"

	"github.com/spacegrid/spacegrid/grid/gridtest"
)

// The unit is deployed with all its tables. gridtest runs three real members in the test, on a simulated network and clock. It
// needs no database: the tables are empty spaces with the constraints that their tags declare.
func TestTables(t *testing.T) {
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		c.Deploy(newUnit)
		ctx, g := t.Context(), c.Dial()
		rows, err := countRows.Call(ctx, g, struct{}{})
		if err != nil || len(rows) == 0 {
			t.Errorf("the rows are %v: %v", rows, err)
		}
	})
}
