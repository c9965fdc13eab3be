package admission

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"
)

const (
	// MinPatience is the least time for which a caller must have waited for its leaving to count as giving up. One that
	// closes its connection sooner has sent a request without wanting the answer.
	MinPatience = 100 * time.Millisecond
	// MaxWait is how long a request without a deadline waits, unless it is patient.
	MaxWait = 10 * time.Second
	// deadlineMargin is the time before its deadline at which a request stops waiting, or half of its time if that is less.
	deadlineMargin = 250 * time.Millisecond
	// commandsPerSlot is how many commands of one batch cost about as much as a request of their own.
	commandsPerSlot = 8
)

// ErrRefused matches every refusal by a gate. The request has not begun.
var ErrRefused = errors.New("the member is overloaded")

// ErrThrottled is the refusal by a [Shield]. It also matches ErrRefused.
var ErrThrottled = fmt.Errorf("%w, so this client limits its calls", ErrRefused)

// ErrQuota is the refusal of a client that is over its [Quota]. It also matches ErrRefused.
var ErrQuota error = quotaError{}

type quotaError struct{}

func (quotaError) Error() string        { return "the client is over its quota" }
func (quotaError) Is(target error) bool { return target == ErrRefused }

// Class is a kind of request. Each class of a client is queued apart, so that its reads do not wait behind its calls.
type Class uint8

// The classes.
const (
	Read Class = iota
	Write
	Call // a handler, a script or a transaction
)

// Request describes a request, or a batch of commands, that wants to begin.
type Request struct {
	// Client is the user, or the host in a grid without users.
	Client string
	Class  Class
	// Commands and Bytes are its size. Less than one command counts as one.
	Commands, Bytes int
	// Age is how long ago its last byte has arrived, if that is known.
	Age time.Duration
	// Patient requests wait until their context ends, and are never refused: bulk loads, and work that others wait for.
	Patient bool
	// Relayed says that Client is another member, which has applied the quota of the real one.
	Relayed bool
	// NoWait returns ErrRefused instead of waiting, and counts no refusal.
	NoWait bool
	// GaveUp, if not nil, returns when the caller has given up, or zero. It is for callers whose leaving does not
	// cancel the context. It may be called from another goroutine until Enter returns, and must not block.
	GaveUp func() time.Time
}

func slotsOf(commands int) int64 { return int64(1 + max(0, commands-1)/commandsPerSlot) }

// Host returns the client for a network address such as "10.0.0.7:4711".
func Host(addr string) string {
	if host, _, err := net.SplitHostPort(addr); err == nil {
		return host
	}
	return addr
}

// patienceOf returns how long a request that is not patient may wait from now on.
func patienceOf(ctx context.Context, now time.Time) time.Duration {
	if deadline, ok := ctx.Deadline(); ok {
		return min(MaxWait, waitFor(deadline.Sub(now)))
	}
	return MaxWait
}

// waitFor returns how long a request may wait, if it has so much time left.
func waitFor(left time.Duration) time.Duration { return left - min(left/2, deadlineMargin) }
