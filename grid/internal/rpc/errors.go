package rpc

import (
	"encoding/binary"
	"errors"
	"fmt"
	"strings"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/network/wire"
	"github.com/spacegrid/spacegrid/internal/sys/admission"
	"github.com/spacegrid/spacegrid/internal/sys/seal"
)

// ErrUnavailable is returned when no member could accept a request in time. The request had no
// effect and can be retried.
var ErrUnavailable = error(unavailableError{})

type unavailableError struct{}

func (unavailableError) Error() string {
	return "cluster: no member could take the request up (wait for a leader, or check that a majority of the members is running)"
}

// Covers makes a failed look-up in a reader's database match ErrUnavailable: see space.Error.Is.
func (unavailableError) Covers(c space.Code) bool { return c == space.CodeUnreachable }

// ErrIndeterminate is returned when a request may or may not have taken effect: its reply was lost
// and could not be recovered in time. Read to find out. A retry with the same identity before its
// deadline is safe.
var ErrIndeterminate = errors.New("cluster: outcome unknown, the request may have taken effect (read to find out)")

// Indeterminate returns an ErrIndeterminate that includes the text of reason but does not wrap it.
// The reason describes one attempt, and may be a rejection. A caller that retries on a rejection
// must not find one here with errors.Is, because an earlier attempt may have arrived.
func Indeterminate(reason error) error {
	return fmt.Errorf("%w: %s", ErrIndeterminate, strings.TrimPrefix(fmt.Sprint(reason), ErrIndeterminate.Error()+": "))
}

// ErrOverloaded is returned when a member has too many queued requests. The request had no effect;
// back off and retry.
var ErrOverloaded = errors.New("cluster: too many requests are waiting on the member (slow down and repeat)")

// ErrOtherGroup ends the run of a handler that uses a partition of another raft group. The run had no effect. The
// member then runs the call through its router, so this error does not cross the wire.
var ErrOtherGroup = fmt.Errorf("%w: the call uses a partition of another group", ErrUnavailable)

// ErrLeaderOnly is a follower's answer to a call of a handler that it leaves to the leader. The call had no effect.
// It crosses the wire as ErrOverloaded.
var ErrLeaderOnly = fmt.Errorf("%w: the call needs the leader", ErrOverloaded)

// ErrUnknownHandler is returned when the leader has no such unit or handler.
var ErrUnknownHandler = errors.New("cluster: no such unit or handler on the leading member (deploy the unit on every member)")

// NotLeaderError is returned by a member that is not the leader of the requested group. The request
// had no effect.
type NotLeaderError struct {
	Group  control.GroupID
	Leader control.MemberID // the leader as this member knows it; empty if unknown
}

// Error names the group and the leader.
func (e *NotLeaderError) Error() string {
	if e.Leader == "" {
		return fmt.Sprintf("cluster: this member does not lead group %d and knows no leader (repeat shortly)", e.Group)
	}
	return fmt.Sprintf("cluster: this member does not lead group %d, %s does (ask it)", e.Group, e.Leader)
}

// ErrLineFull is returned when the per-key queue for calls of handlers is full. The call had no
// effect. A Router does not retry it; the caller should, after a backoff. It matches
// [ErrOverloaded] and [ErrUnavailable].
var ErrLineFull error = queueFullError{}

type queueFullError struct{}

// Error says that nothing was done, and what to do.
func (queueFullError) Error() string {
	return fmt.Sprintf("cluster: %d calls wait for the same entry, and there is no room for more (nothing was done: come back later)", MaxLine)
}

// Is matches ErrOverloaded and ErrUnavailable.
func (queueFullError) Is(target error) bool {
	return target == ErrOverloaded || target == ErrUnavailable
}

// ErrHeldBack matches every [*HeldBackError].
var ErrHeldBack = errors.New("cluster: held back")

// HeldBackError is backpressure from a required sink. It is returned for a command that would add
// to the sink's backlog when the backlog is at its limit. The command had no effect and can be
// retried later. Changes are never dropped.
type HeldBackError struct {
	Partition space.PartitionID
	Sinks     string // comma-separated names of the lagging sinks
}

// Error names the sinks and says what to do.
func (e *HeldBackError) Error() string {
	return fmt.Sprintf("cluster: held back: sink %s is too far behind with partition %d (repeat later; spacegrid pump status shows why)", e.Sinks, e.Partition)
}

// Is makes errors.Is find ErrHeldBack.
func (e *HeldBackError) Is(target error) bool { return target == ErrHeldBack }

// ErrRouterClosed is matched by the errors of requests made after Close. They also match
// ErrUnavailable.
var ErrRouterClosed = errors.New("grid: closed")

// ErrAfterClose is the error of a request over closed links. It had no effect.
var ErrAfterClose = fmt.Errorf("%w: %w", ErrUnavailable, ErrRouterClosed)

// Repeatable reports whether an error is retryable: the same request can be resent without a
// decision by the caller.
func Repeatable(err error) bool {
	_, notLeader := errors.AsType[*NotLeaderError](err)
	return notLeader || errors.Is(err, ErrUnavailable) ||
		errors.Is(err, ErrOverloaded) || errors.Is(err, ErrIndeterminate)
}

// WithoutDoubt turns an unknown outcome into a plain error. Use it for requests that change
// nothing.
func WithoutDoubt(err error) error {
	if errors.Is(err, ErrIndeterminate) {
		return errors.New(err.Error())
	}
	return err
}

// UnsureOfSpace is the error of a run that has not found a space, on a member that could not refresh its control state.
// The call has had no effect, and can be retried.
func UnsureOfSpace(name string, cause error) error {
	return fmt.Errorf("%w: this member does not know space %q, and cannot ask whether it exists: %s", ErrUnavailable, name, cause.Error())
}

// Error codes on the wire.
const (
	errNotLeader      uint16 = 1
	errUnavailable    uint16 = 2
	errIndeterminate  uint16 = 3
	errOverloaded     uint16 = 4
	errUnknownHandler uint16 = 5
	errHandler        uint16 = 6
	CodeInvalid       uint16 = 7
	errOther          uint16 = 8
	errAnswerCut      uint16 = 9
	errHeldBack       uint16 = 12
	errLogin          uint16 = 13
	errDenied         uint16 = 14
	errNoQueue        uint16 = 15
	errSpace          uint16 = 16 // plus the space.Code
)

// queueFullMessage is the message that marks an errOverloaded as an ErrLineFull. Version 0.1.0-dev
// ignores it.
const queueFullMessage = "line"

// ToWire converts an error of a Service to its wire form.
func ToWire(err error) *wire.Error {
	var notLeader *NotLeaderError
	var handler *HandlerError
	var refused *space.Error
	var crossing *wire.Error
	var heldBack *HeldBackError
	var sealed *seal.Error
	switch {
	case errors.As(err, &crossing):
		return crossing
	case errors.Is(err, ErrLineFull):
		return &wire.Error{Code: errOverloaded, Message: queueFullMessage}
	case errors.Is(err, admission.ErrRefused):
		return shedToWire(err)
	case errors.Is(err, ErrNoLine):
		return &wire.Error{Code: errNoQueue}
	case errors.As(err, &notLeader):
		detail := binary.AppendUvarint(nil, uint64(notLeader.Group))
		return &wire.Error{Code: errNotLeader, Detail: wire.AppendString(detail, string(notLeader.Leader))}
	case errors.As(err, &sealed):
		return sealedToWire(sealed)
	case errors.Is(err, ErrUnavailable):
		return &wire.Error{Code: errUnavailable}
	case errors.Is(err, ErrCut):
		return &wire.Error{Code: errAnswerCut}
	case errors.Is(err, ErrIndeterminate):
		return &wire.Error{Code: errIndeterminate}
	case errors.Is(err, ErrOverloaded):
		return &wire.Error{Code: errOverloaded}
	case errors.As(err, &heldBack):
		return &wire.Error{Code: errHeldBack, Message: heldBack.Sinks, Detail: binary.AppendUvarint(nil, uint64(heldBack.Partition))}
	case errors.Is(err, access.ErrLogin):
		return &wire.Error{Code: errLogin, Message: err.Error()}
	case errors.Is(err, access.ErrDenied):
		return &wire.Error{Code: errDenied, Message: err.Error()}
	case errors.Is(err, ErrUnknownHandler):
		return &wire.Error{Code: errUnknownHandler}
	case errors.As(err, &handler):
		return &wire.Error{Code: errHandler, Message: handler.Message, Detail: []byte(SentCode(handler))}
	case errors.As(err, &refused):
		return &wire.Error{Code: errSpace + uint16(refused.Code), Message: refused.Detail, Detail: []byte(refused.Hint)}
	}
	return &wire.Error{Code: errOther, Message: err.Error()}
}

// FromWire converts an error from a connection back to an error of a Service. Transport failures
// are classified by whether the request may have arrived.
func FromWire(err error) error {
	var e *wire.Error
	switch {
	case err == nil:
		return nil
	case errors.As(err, &e):
	case errors.Is(err, wire.ErrUnreachable):
		return fmt.Errorf("%w: %w", ErrUnavailable, err)
	case errors.Is(err, wire.ErrBusy):
		return ErrOverloaded
	case errors.Is(err, wire.ErrFrameTooLarge) && !errors.Is(err, wire.ErrBroken):
		// The request was not sent, and a retry would fail the same way.
		return &space.Error{Code: space.CodeTooLarge, Detail: "request", Hint: "send less at once"}
	default:
		// The context ended or the connection broke, so the request may have arrived.
		return Indeterminate(err)
	}
	switch e.Code {
	case errNotLeader:
		p := wire.NewParser(e.Detail)
		return &NotLeaderError{Group: control.GroupID(p.Uvarint()), Leader: control.MemberID(p.String(control.MaxMemberIDBytes))}
	case errUnavailable:
		return unavailableFromWire(e)
	case errIndeterminate:
		return ErrIndeterminate
	case errNoQueue:
		return ErrNoLine
	case errAnswerCut:
		return ErrCut
	case errOverloaded:
		switch e.Message {
		case queueFullMessage:
			return ErrLineFull
		case shedMessage:
			return Shed(admission.ErrRefused)
		case quotaMessage:
			return Shed(admission.ErrQuota)
		}
		return ErrOverloaded
	case errHeldBack:
		p := wire.NewParser(e.Detail)
		return &HeldBackError{Partition: parsePartition(p), Sinks: e.Message}
	case errLogin:
		return &access.Error{Kind: access.ErrLogin, Reason: e.Message}
	case errDenied:
		return &access.Error{Kind: access.ErrDenied, Reason: e.Message}
	case errUnknownHandler:
		return ErrUnknownHandler
	case errHandler:
		return ReceivedError(string(e.Detail), e.Message)
	case CodeInvalid, errOther:
		return fmt.Errorf("cluster: the member answered: %s", e.Message)
	}
	if e.Code > errSpace && e.Code <= errSpace+255 {
		return &space.Error{Code: space.Code(e.Code - errSpace), Detail: e.Message, Hint: string(e.Detail)}
	}
	// For example, the answer was too large for a frame. The request may have been executed.
	return fmt.Errorf("%w: the member answered with the unknown error %d: %s", ErrIndeterminate, e.Code, e.Message)
}

// ErrCut is the outcome of a command whose reply did not fit into the response with the others. The
// reply is in the deduplication record, so a retry in a smaller batch gets it.
var ErrCut = fmt.Errorf("%w: the answers are longer than a frame (ask for less at once)", ErrIndeterminate)

// Malformed is the answer to a request that does not parse.
func Malformed(err error) error {
	return &wire.Error{Code: CodeInvalid, Message: "malformed request: " + err.Error()}
}

// Damaged wraps the parse error of an answer in ErrIndeterminate, because the request has reached
// the member. It returns nil for nil.
func Damaged(err error) error {
	if err == nil {
		return nil
	}
	return Indeterminate(fmt.Errorf("damaged answer: %w", err))
}
