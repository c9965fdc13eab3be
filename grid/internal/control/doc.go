// Package control is what the members of a cluster agree on: each other, the definitions of
// spaces and sinks, the groups and the table of partitions.
//
//   - [State] is one version of all that. It never changes.
//   - A [Command] leads from one State to the next, or is refused. [Control] applies them.
//   - [Desired] says where replicas should be, from the State alone, and [Balance] where
//     partitions should be.
//
// Everything here is a function of values, without goroutine, clock or network. The member
// (grid/cluster) proposes commands and carries out what the State says.
package control
