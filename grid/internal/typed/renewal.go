package typed

import (
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
)

// Renewal is the part of a change that restarts the entry's lease. It is not part of the change's operation,
// so callers that support it take it out with CutRenewal.
type Renewal time.Duration

func (Renewal) amend(*space.Op) error {
	return &space.Error{Code: space.CodeInvalid, Detail: "RenewLease is only for a change by key", Hint: "leave it out, and call Renew"}
}

// CutRenewal returns the parts of a change without their renewals, and the lease of the last one.
func CutRenewal(parts []ChangePart) (rest []ChangePart, lease time.Duration, found bool) {
	rest = parts
	for i, part := range slices.Backward(parts) {
		switch p := part.(type) {
		case Renewal:
			if !found {
				lease, found = time.Duration(p), true
			}
			rest = slices.Delete(slices.Clone(rest), i, i+1)
		case *checkedParts: // it is the only part, and Checked has made it for this call
			p.parts, lease, found = CutRenewal(p.parts)
		}
	}
	return rest, lease, found
}
