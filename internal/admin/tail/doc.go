// Package tail finds the writes that a failover has lost, and writes them to the new primary.
//
// The changelog keeps only minutes, so [Save] compares states: the sealed old primary with the repository at the fork. Both are
// copied into temporary stores, whose keys are in order, so memory does not grow with the grid. The result is a file with a
// [Line] for each difference. It is a net effect, and not the transactions that led to it.
//
// [Recovery] writes the entries of such a file where they still have the version of the fork. Each of its commands also moves a
// cursor in the same partition, so a repeated run knows exactly what is done, and never takes an equal value for its own write.
//
// [Verify] makes the same comparison between a primary and its repository, at one cut.
//
// The format (line.go), the comparison (diff.go, users.go) and the decisions of a recovery (plan.go) are pure. docs/format/tail.md
// describes the file.
package tail
