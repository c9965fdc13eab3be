// Package apply makes a grid match a file that declares spaces, users, readers, sinks, backups
// and scale settings.
//
// [Load] reads the file and its secrets. [NewPlan] compares it with the grid, and tries every change
// on a copy of the control state, so that what the grid would refuse is refused before anything
// changes. [Plan.Run] makes the changes one by one. Each is idempotent, so a run that was interrupted
// can be repeated, and several members can apply the same file at once without a lock. A [Watcher]
// does all that for a member, whenever the file changes.
//
// A key that the file leaves out is left as it is in the grid. Secrets never appear in an error or
// in the description of a change.
package apply
