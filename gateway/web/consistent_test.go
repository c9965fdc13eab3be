package web

import (
	"testing"

	"github.com/spacegrid/spacegrid/grid/gridtest"
)

// Queries and aggregates pass the option consistent to the grid, and requests that cannot read a
// snapshot refuse it.
func TestTheOptionConsistent(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		p := portClient{t: t, server: serverOf(t, c, 0)}
		p.expect(`PUT /default/entries/a {"n":2}`, "20")
		p.expect(`POST /default/query {"consistent":true}`, `200 .*"n":2`)
		p.expect(`POST /default/aggregate {"columns":["sum(n)"],"consistent":true}`, `200 .*"sum_n":2`)
		p.expect(`POST /default/query {"consistent":true,"local":true}`, "400 .*never local")
		p.expect(`POST /default/aggregate {"consistent":true,"local":true}`, "400 .*never local")
		p.expect(`POST /default/take {"consistent":true}`, "400 .*snapshot")
		p.expect(`POST /default/read {"consistent":true,"wait_ms":5}`, "400 .*snapshot")
	}, gridtest.WithConfig(smallGrid))
}
