// Package rdb reads and writes the binary format of Redis and Valkey: dump files, and the payloads of DUMP and RESTORE.
//
// A [Reader] yields the records of a file, and [OpenPayload] the one value of a payload. A [Value] is decoded into the
// elements of package structure, one at a time, so a large key is never in memory as a whole. A [Writer] and a
// [PayloadWriter] take such elements and write version 10 of the format, which Redis 7.0 and all later servers load.
//
// # The library
//
// github.com/hdt3213/rdb decodes listpacks, ziplists and LZF, and computes the checksum. It does not get a whole file:
// its parser allocates by the lengths that it reads, does not verify the checksum, accepts some files that are cut short,
// keeps a whole key in memory, and loses the order of the fields of stream entries. This package therefore reads the
// framing, and passes on only pieces whose lengths it has checked.
//
// # Guarantees
//
//   - Memory grows with the bytes that have arrived, never with a declared length. It is bounded by one packed node
//     ([MaxPackedBytes]), and the pending entries and names of one stream's consumer groups.
//   - A value that is well formed but has no equivalent here fails with an [UnsupportedError], and reading can go on.
//     Every other error is final.
//
// The access time and frequency of keys, the time of a consumer's last successful read, and the IDs by which a stream
// detects a producer's repetitions, are skipped.
package rdb
