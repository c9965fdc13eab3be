// Package hyperloglog estimates the number of distinct elements in a stream, with a standard error of 0.81 %. Its values
// are strings in the format of Redis, and its hash and estimator are the same, so both give equal counts for a value.
//
// A value has a header of 16 bytes: "HYLL", the encoding, three unused bytes, and a cached count in little-endian order,
// whose top bit marks it as stale. The 16,384 registers follow in one of two encodings:
//
//	dense (0)   6 bits for each register, least significant bit first
//	sparse (1)  runs: 00nnnnnn is n+1 zeros, 01nnnnnn nnnnnnnn is n+1 zeros, 1vvvvvnn is n+1 registers of v+1
//
// [Updates] hashes elements, [Apply] raises the registers of a value, and a [Union] counts and merges values. Apply uses
// only integers, so it may run in a replicated state machine. No function modifies a value that it is given.
//
// The format is that of hyperloglog.c in Redis 7. The hash is Austin Appleby's MurmurHash64A. The estimator is that of Otmar
// Ertl, "New cardinality estimation algorithms for HyperLogLog sketches" (2017).
package hyperloglog
