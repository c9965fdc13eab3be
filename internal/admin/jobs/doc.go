// Package jobs lists and manages the jobs of a queue and the schedules of units, for the command line,
// the HTTP port and package processingunit. A queue is any space whose entries are claimed. Its dead jobs
// are the entries of its dead-letter space.
//
// A change to one job is a single atomic command, so a job is never lost or duplicated. The grid checks
// the rights of the context's user on the spaces involved. Everything here needs space.LevelStructures.
package jobs
