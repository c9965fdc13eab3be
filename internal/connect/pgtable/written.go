package pgtable

import (
	"encoding/binary"
	"hash/fnv"
)

// WrittenPrefix is the prefix of the logical decoding message with which a sink announces the rows that its transaction
// is about to write. The content is their digests, one after the other. A reader tells by it which changes in the
// replication stream have come from the grid.
const WrittenPrefix = "spacegrid.written"

// RowDigest identifies a row among those of one transaction.
type RowDigest [8]byte

// DigestOf returns the digest of the row with an entry's key, in the table with an OID.
func DigestOf(table uint32, key []byte) (d RowDigest) {
	h := fnv.New64a()
	h.Write(binary.BigEndian.AppendUint32(d[:0], table))
	h.Write(key)
	h.Sum(d[:0])
	return d
}
