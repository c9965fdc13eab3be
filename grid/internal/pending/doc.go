// Package pending holds the writes to an eventual space that one process knows of and has not seen
// committed. It does no I/O, reads no clock and takes no lock; package view drives it.
//
//   - [Log] keeps the writes in the order in which the process took them. It decides which writes a
//     link must send, which a leader must propose, and which are committed.
//   - [Overlay] shows the writes of one partition on top of its committed entries.
//   - [Parent] arranges the members in a tree, along which writes spread.
//   - [Estimator] predicts the rate of collisions from the writes that it sees.
//
// # Causal order
//
// A link sends the log in order, and leaves out only what the receiver has or what is committed. So
// a process that has a write also has everything that its writer had seen, or will get that from the
// changelog: a delete never overtakes the write that it removes. In particular, the writes of one
// origin arrive in the order of their stamps. One stamp for each origin therefore says which writes
// a process has (a version vector), and which a partition has committed (a watermark).
//
// Only writes are exchanged, never state. The state is what raft has committed, so there are no
// tombstones, and a process that disappears holds nothing up.
package pending
