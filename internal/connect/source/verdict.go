package source

import (
	"context"
	"encoding/binary"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/order"
)

// VerdictKeeper is a Source whose sink records its verdict on each transaction that jobs wait for, in the same commit as the rows.
type VerdictKeeper interface {
	// Verdicts returns up to limit of them, in the order of their tokens and beyond the given one.
	Verdicts(ctx context.Context, after []byte, limit int) ([]Verdict, error)
	// ForgetVerdicts removes those that have been carried out.
	ForgetVerdicts(ctx context.Context, tokens [][]byte) error
}

// Verdict says what has become of a transaction that jobs wait for.
type Verdict struct {
	order.Awaited
	// Stored says that it is in the tables. Otherwise it never will be.
	Stored bool
	// Partition and Seq name the change that has asked for the verdict.
	Partition space.PartitionID
	Seq       space.Seq
}

// Encode returns the record of a verdict: a byte that is 1 if it is stored, the partition and the seq as uvarints, and an
// order.Note.
func (v *Verdict) Encode() []byte {
	b := []byte{0}
	if v.Stored {
		b[0] = 1
	}
	note, _ := order.Note("").With(&v.Awaited) // it has come from one
	return append(binary.AppendUvarint(binary.AppendUvarint(b, uint64(v.Partition)), uint64(v.Seq)), note...)
}

// DecodeVerdict reads what Encode has written, and reports whether it is well formed.
func DecodeVerdict(b []byte) (v Verdict, ok bool) {
	if len(b) == 0 || b[0] > 1 {
		return v, false
	}
	partition, n := binary.Uvarint(b[1:])
	if n <= 0 || partition != uint64(space.PartitionID(partition)) {
		return v, false
	}
	seq, m := binary.Uvarint(b[1+n:])
	if m <= 0 {
		return v, false
	}
	v = Verdict{Stored: b[0] == 1, Partition: space.PartitionID(partition), Seq: space.Seq(seq)}
	v.Awaited, ok = order.Note(b[1+n+m:]).Awaited()
	return v, ok
}
