// Package membership makes a process a member of a cluster. It gives the member an identity, finds its peers, and keeps its
// replica of the control group, which holds the cluster's state. Partitions are the concern of the packages above it.
//
// # Main types
//
// A [Member] is divided by the state that each part owns:
//
//	Env           env.go       the configuration, the logger and the member's lifetime
//	Storage       storage.go   the raft logs on disk, and recovery from damage
//	Identity      identity.go  name, incarnation and boot count
//	PeerServer    peers.go     the listener, connections to other members, and gossip
//	ControlPlane  control.go   the control group's replica and the cluster state
//
// It reaches the rest of its process only through [Node].
//
// # Procedures
//
//	formation.go  a new member forms a cluster, or waits to be admitted to one
//	reconcile.go  the control group's leader admits members and bootstraps groups
//	level.go      the cluster's level is raised, once every member supports it
//	recovery.go   an operator turns a cluster that has lost its quorum into one that cold starts
//
// # Guarantees
//
// A group is never bootstrapped again while one of its replicas may still hold its state. A cold start loads each partition
// from the most advanced store, after every member has reported its store's position. Only an operator can make it proceed
// without a member. A connection to a member is verified to reach that member, whatever its address has been.
package membership
