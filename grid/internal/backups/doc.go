// Package backups runs a member's part in the scheduled backups of a grid.
//
// The definitions are in the control state. Each backup is a connector, so one member writes it. That member
// follows the changelogs of all partitions as a watch does. It is no sink, and so holds up neither writes
// nor trimming: if it falls behind the changelogs, it ends its span and starts another with a snapshot.
//
// If standby sites follow a backup, every member also keeps its seal.Gate informed (site_gate.go), and the host carries out
// switches (site_switch.go).
//
// Package repo has the objects, the catalog and the restore.
package backups
