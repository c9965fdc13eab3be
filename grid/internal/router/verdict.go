package router

import (
	"fmt"

	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
)

// replyVerdict is what a reply proves about a command that may have been sent more than once.
type replyVerdict uint8

const (
	// answered: the reply is about the command's operations.
	answered replyVerdict = iota
	// retryLater: the partition was too busy. The same bytes may be resent.
	retryLater
	// noEffect: the identity was rejected, and no attempt took effect. The command may be resent with
	// a new identity.
	noEffect
	// outcomeLost: the identity was rejected, and an earlier attempt may have taken effect. A retry
	// cannot find out, and a new identity could apply the command twice.
	outcomeLost
)

// classifyReply is the one place where a router decides whether a reply means "no effect" or
// "unknown". maybeApplied is true if an earlier attempt may have arrived. The error is nil for
// answered, and otherwise expresses the verdict for the caller. A rejected identity forces a new
// handshake with the partition.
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
