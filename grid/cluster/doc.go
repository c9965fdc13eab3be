// Package cluster makes members out of processes and a grid out of members: who
// belongs to it, who holds which partition, and how a command finds its way
// there.
//
// A reader meets:
//
//   - [Node]: one member. It holds replicas of groups, leads some of them, and
//     serves what it leads. It is what the files of this package are about.
//   - [Store]: what keeps the record of a member's partitions, from which a
//     cluster starts when all its logs are gone.
//
// The rest lies in five packages below internal, whose names aliases.go brings here:
//
//   - control: [State], what the members have agreed on, and [Desired], where replicas should be.
//   - gossip: [Gossip], who seems to be alive. It is a hint and never decides.
//   - rpc: [Service], what a member does for its clients, and [Remote], the same over a connection.
//   - router: [Router], which finds leaders and repeats commands until their outcome is known.
//   - guard: what holds the requests of users against their rights, in a closed grid.
//
// # How it works
//
// The control group, of at most five voters, agrees on the State; every member
// learns it. A few loops compare what there is with what there should be, again and
// again, so that a crash at any point is made good by the next look:
//
//	formation.go  the founder forms a cluster, or waits to be admitted to one
//	reconcile.go  the control group's leader admits members, begins groups, changes the table
//	replica_reconciler.go     the keeper opens and closes the replicas that the table gives this member
//	leader.go     a group's leader takes over, and brings its members to what the table says
//	membership.go    the control group's leader finds out who is away, and lets groups follow members
//	move.go       the leaders of two groups pass a partition from one to the other
//
// A leader stamps commands with its time on the partition's clock, which goes on
// from where the last leader's stood. While there is no leader no lease ends; the next
// one makes up for that time (leader_clock.go).
//
// # Promises
//
// A command that was answered has been applied by a majority of its group's
// replicas and takes effect once, however often it was sent. A linearizable read
// sees every command that was answered before it began. Errors tell what is
// known: that the request had no effect, or that it may have had one.
//
// A follower gets what a partition holds and then every change in order, once,
// over crashes of the members it follows from.
//
// A group never begins anew while one of its replicas may hold its state. A cold
// start takes each partition from the store that has come furthest, once every
// member has said how far its store has come; only an operator makes it go on
// without one.
//
// Replicas are compared: within [NodeConfig.VerifyEvery] each leader has marked the
// log of each of its partitions once, and every voter has hashed its whole state at
// that mark. A replica against which a majority of the voters agrees is not read any
// more from that moment, leads no more, and another one with a new identity takes its
// place. Where there is no majority nobody is touched, the status says so, and the leader
// compares again when an operator has replaced a replica. What is derived from the
// state, such as indexes and the table of keys, is not compared.
//
// # What it does not do
//
// It does not look inside entries (grid/space), does not agree by itself
// (grid/replica) and does not write stores (datapump, writer). Without
// [NodeConfig.Security] it knows no users: whoever reaches its listener may ask.
package cluster
