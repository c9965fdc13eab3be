// Package eviction decides which entries a space deletes at its memory limit.
//
// A [Table] records when and how often keys were used, by their [Hash]. [Choose] orders a random sample of entries by a
// policy, which approximates that order over all entries. Both only advise a leader, and Apply never depends on them. They
// read no clock and draw no random numbers: callers pass both in.
//
// The package does not measure memory, propose evictions or exchange uses between members. Package cluster does.
package eviction
