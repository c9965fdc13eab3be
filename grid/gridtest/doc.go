// Package gridtest runs a whole grid inside a test, with in-process members, an in-memory network
// whose links you can cut, and virtual time.
//
//	func TestOrdersSurviveALeader(t *testing.T) {
//		gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
//			g := c.Dial()
//			orders, err := grid.OpenSpace[Order](t.Context(), g, "orders")
//			...
//			c.Kill(c.Leader("o-1"))
//			...
//		})
//	}
//
// [Run] runs the test in a testing/synctest bubble. Its clock stands still while any goroutine can
// run, and jumps ahead when all are blocked. Leases therefore expire and elections finish without
// real waiting, and every run sees the same timers. [New] creates the same cluster on the real
// clock, for tests that talk to external systems.
//
// Sleeping is not free, because idle members exchange heartbeats. To test a schedule over hours or days,
// use [Cluster.Advance].
//
// The members run the production code, including raft, gossip and routing. Only the sockets are
// replaced, and nothing is stored on disk. A member that is killed and restarted is a new one that
// copies its data from the others, so a quorum must stay alive.
package gridtest
