package txqueue

import (
	"errors"
	"slices"

	"github.com/spacegrid/spacegrid/grid/internal/router"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
)

// OpWrites reports whether an operation may change anything.
func OpWrites(o space.Op) bool {
	switch o.Code {
	case space.OpRead, space.OpReadMatch, space.OpCheck, space.OpCheckValue, space.OpCheckMatch, space.OpLock, space.OpReadJobs:
		return false
	case space.OpStructure:
		return !structure.IsRead(o.Value)
	default:
		return true
	}
}

// IsContention reports whether a commit failed because of other transactions.
func IsContention(err error) bool {
	return err != nil && slices.ContainsFunc([]error{
		space.ErrConflict, space.ErrLocked, space.ErrFull, router.ErrTxnTooSlow, &space.Error{Code: space.CodeTrimmed},
	}, func(other error) bool { return errors.Is(err, other) })
}

// OutOfMemory reports whether a commit was refused by the memory limit of a space. It has waited for room before.
func OutOfMemory(err error) bool {
	refused, ok := errors.AsType[*space.Error](err)
	return ok && refused.Code == space.CodeFull && refused.Detail != ""
}
