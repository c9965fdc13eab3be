// Package provision is the local provisioner: it keeps the processes of one unit running on this
// machine, in the number and version that package autoscale decides.
//
// One goroutine runs a reconcile loop. Each step observes the processes and the grid, asks the pure
// functions what should change, and starts or stops processes. The processes do not depend on the
// provisioner: each has its own session and log file. So they survive its death, and the next
// provisioner adopts them.
//
// Two locks keep provisioners apart. A file lock on the state directory guards the local processes,
// and works before there is a grid. A claim in the grid guards the decisions about the unit.
//
// The state directory holds:
//
//	state.json       the current and the previous version, and the members that have joined
//	versions/HASH/   a copy of the program, and its arguments
//	processes/NAME   a record of each process, which that process keeps locked
//	worker.token     the login of the workers, if the members are secured
//	logs/NAME.log    its output
package provision
