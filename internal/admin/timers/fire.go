package timers

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/entry/jobstate"
	"github.com/spacegrid/spacegrid/internal/service/dispatch"
	"github.com/spacegrid/spacegrid/internal/service/hosting"
)

const (
	// unavailablePause is how long a call that the grid could not serve keeps its slot, as backpressure.
	unavailablePause = 500 * time.Millisecond
	// codeRefused tells a refusal of the method from its other errors, which reach a caller in the same type.
	codeRefused = "timer-refused"
)

// gridErrors say that the method has not run, or that its outcome is unknown. They cost no attempt.
var gridErrors = []error{
	grid.ErrUnavailable, grid.ErrIndeterminate, grid.ErrOverloaded, grid.ErrLineFull, grid.ErrUnknownHandler, grid.ErrLoading, grid.ErrClosed,
}

// Refused returns the error with which a handler reports that the method has refused a timer's request.
func Refused(refusal error) error {
	return &grid.HandlerError{Code: codeRefused, Message: refusal.Error()}
}

// fire makes one attempt, and records a refusal or a failure. After an error the timer may be as it was.
func (p *Poller) fire(ctx context.Context, e *space.Entry) error {
	c := call{Key: e.Key, Fingerprint: space.Fingerprint(e.Value)}
	err := p.call(ctx, c, e.Value)
	refusal, _ := errors.AsType[*grid.HandlerError](err)
	switch {
	case err == nil, ctx.Err() != nil, isOfGrid(err):
		return err
	case refusal != nil && refusal.Code == codeRefused:
		return p.end(ctx, c, refusal)
	}
	return p.fail(ctx, c, err)
}

// call calls the handler under the routing key of the request, so that it queues and commits with the method's other calls.
func (p *Poller) call(ctx context.Context, c call, value []byte) error {
	request, _ := msgp.Field(value, jobstate.TimerRequestField)
	key, err := p.config.Route(request)
	if err != nil {
		return err
	}
	if len(key) == 0 { // that would call a service
		return errors.New("malformed request: its routing key is empty")
	}
	body, err := grid.Marshal(&c)
	if err == nil {
		_, err = p.g.Call(ctx, p.config.Unit, p.config.Handler, key, body)
	}
	return err
}

// isOfGrid reports whether the error of a call is one of gridErrors, and not one that the method has returned.
func isOfGrid(err error) bool {
	_, returned := errors.AsType[*grid.HandlerError](err)
	_, passedOn := errors.AsType[*dispatch.TransientError](err)
	return !returned && !passedOn && slices.ContainsFunc(gridErrors, func(other error) bool { return errors.Is(err, other) })
}

// end removes a timer whose request was refused. A refusal commits nothing, so this takes a second transaction.
func (p *Poller) end(ctx context.Context, c call, refusal *grid.HandlerError) error {
	ended, err := p.ifUnchanged(ctx, c, func(tx *grid.Tx, _ grid.Entry) error {
		_, err := p.config.Queue.Cancel(tx, c.Key)
		return err
	})
	if ended {
		p.config.Task.Log(hosting.Refused, "a timer has ended, because its method has refused the request", "key", string(c.Key), "refusal", refusal.Message)
	}
	return err
}

// fail records a failed attempt. The timer is retried after a backoff, or is dead.
func (p *Poller) fail(ctx context.Context, c call, cause error) error {
	var failure *jobstate.Failure
	recorded, err := p.ifUnchanged(ctx, c, func(tx *grid.Tx, e grid.Entry) error {
		earlier, now := jobstate.TimerAttempts(e.Value), p.g.Wall()
		if failure = jobstate.Failed(e.Value, earlier, cause, now); failure.Attempts >= p.config.Attempts {
			return p.config.Queue.bury(tx, e, failure)
		}
		return p.config.Queue.postpone(tx, e, failure, now.Add(p.config.Backoff(earlier)))
	})
	if errors.Is(err, grid.ErrNoSpace) { // the dead-letter space was dropped
		err = errors.Join(err, p.config.Queue.Prepare(ctx, p.g, p.config.Attempts))
	}
	if err != nil {
		return fmt.Errorf("record the failure %q: %w", cause.Error(), err)
	}
	if recorded && failure.Attempts >= p.config.Attempts {
		p.config.Task.Log(hosting.Dead, "a timer has failed for the last time", "key", string(c.Key), "attempts", failure.Attempts, "error", cause)
	}
	return nil
}

// ifUnchanged runs f in a transaction if the timer of a call has not changed, and reports whether that has committed.
func (p *Poller) ifUnchanged(ctx context.Context, c call, f func(*grid.Tx, grid.Entry) error) (done bool, err error) {
	err = p.g.Transact(ctx, func(tx *grid.Tx) error {
		e, found, err := p.config.Queue.unchanged(tx, c)
		if done = found; !found {
			return err
		}
		return f(tx, e)
	})
	return done && err == nil, err
}
