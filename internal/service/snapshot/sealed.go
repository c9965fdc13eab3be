package snapshot

import (
	"math"

	"github.com/spacegrid/spacegrid/grid/space"
)

// positionsOnly is an ID that no space has. A backup cuts it to learn the positions of the partitions.
const positionsOnly space.ID = math.MaxUint32

// AllowedWhileSealed reports whether a request is one that copies a whole grid, as backups and the tail of a failover do, or one
// that reads no entry. It goes by the request's form, because released programs send no purpose: they take all spaces, and scan
// each without a filter or a limit. OpElements passes, since only a scan reveals the order numbers that it needs. OpClaims has no keys.
func (q *Request) AllowedWhileSealed() bool {
	switch q.Op {
	case OpTake:
		return len(q.Spaces) == 0 || len(q.Spaces) == 1 && q.Spaces[0] == positionsOnly
	case OpScan:
		return q.Archive && q.Hidden && q.Limit == 0 && len(q.Template)+len(q.Predicate)+len(q.Spec) == 0
	case OpRenew, OpRelease, OpDescribe, OpElements, OpClaims, OpProbe, OpPause, OpResume, OpAbort:
		return true
	default:
		return false
	}
}
