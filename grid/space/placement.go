package space

import "fmt"

// CheckPartition returns an *Error with CodeInvalid if o addresses an entry by a key that does
// not belong to partition p of a grid with count partitions. Operations without a key, such as
// searches and acknowledgements, are valid in every partition. It does not know of
// [Definition.Together].
func (o *Op) CheckPartition(p PartitionID, count int) error {
	if !o.addressesKey() || len(o.Key) == 0 { // Validate reports an empty key
		return nil
	}
	if home := PartitionOf(o.Key, count); home != p {
		return wrongPartition(o.Key, home, p, count)
	}
	return nil
}

// addressesKey reports whether the operation addresses one entry by its key.
func (o *Op) addressesKey() bool {
	switch o.Code {
	case OpWrite, OpTake, OpChange, OpRenew, OpCheck, OpRead, OpClaim, OpCheckValue, OpStructure, OpPutRow, OpDeleteRow, OpDelay:
		return true
	default:
		return false
	}
}

func wrongPartition(key []byte, home, p PartitionID, count int) error {
	return &Error{
		Code:   CodeInvalid,
		Detail: fmt.Sprintf("key %.64q belongs to partition %d of %d, not to partition %d; nothing was done", key, home, count, p),
		Hint:   "use Batch.Do, which finds the partition; a client that has outlived its grid must dial again",
	}
}
