package router

import (
	"fmt"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
)

// replyVerdict is what a reply proves about a command that may have been sent more than once.
type replyVerdict uint8

const (
	// answered: the reply is about the command's operations.
	answered replyVerdict = iota
	// retryLater: the partition had no room for it. The same bytes may be sent again.
	retryLater
	// noEffect: its identity is refused, and no sending has taken effect. It may be sent
	// again under a new identity.
	noEffect
	// outcomeLost: its identity is refused, and an earlier sending may have taken effect.
	// No repeat can find out, and a new identity could apply it twice.
	outcomeLost
)

// classifyReply decides between "no effect" and "unknown" for all commands of a router. maybe says
// that an earlier sending may have arrived. The error is nil for answered, and otherwise
// tells a caller the same as the verdict. After a refused identity the partition is greeted
// anew.
func (r *Router) classifyReply(p space.PartitionID, code space.Code, maybeApplied bool) (replyVerdict, error) {
	switch code {
	case space.CodeBusy:
		return retryLater, fmt.Errorf("%w: %w", rpc.ErrOverloaded, code.Err())
	case space.CodeHistory, space.CodeLate, space.CodeForgotten:
		r.session(p).forget()
		if maybeApplied {
			return outcomeLost, rpc.Indeterminate(code.Err())
		}
		return noEffect, fmt.Errorf("%w: %w", rpc.ErrUnavailable, code.Err())
	}
	return answered, nil
}
