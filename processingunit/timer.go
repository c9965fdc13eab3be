package processingunit

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/admin/timers"
	"github.com/spacegrid/spacegrid/internal/service/hosting"
)

// defaultTimerCalls is enough for timers to share their commits, and leaves most of Config.Runs to other calls.
const defaultTimerCalls = 256

// Timers are the later calls of one method, at most one for each key. See [Timer].
type Timers[Request any] struct {
	unit  *Unit
	queue timers.Queue
}

// Timer declares timers for a method of u. A transaction sets, moves or cancels one by its key, and the method is called
// with the timer's request when its time has come by a member's clock, and never earlier.
//
// The method's effect commits exactly once, in the transaction that removes the timer. The method may set that timer again.
// A [Refusal] or a [Refuse] error ends the timer without effect. After any other error it is retried with a backoff, and
// after the last attempt it is dead, as a job would be. Timers of different keys fire concurrently, in no fixed order.
//
// The timers are the entries of the queue UNIT.METHOD-timers. They fire on members, as the handler METHOD.timer. Timer
// panics if the method is another unit's or has timers already, and Deploy fails if u does not handle it.
func Timer[Request, Response any](u *Unit, m Method[Request, Response]) *Timers[Request] {
	return TimerWith(u, m, WorkOptions{})
}

// TimerWith is [Timer] with the options Attempts, Pause and Workers. Workers limits the calls in progress on each member,
// and is 256 by default. An attempt is limited by Config.Timeout, like any call. TimerWith panics if another option is set.
func TimerWith[Request, Response any](u *Unit, m Method[Request, Response], o WorkOptions) *Timers[Request] {
	if m.Unit != u.name {
		panic(fmt.Sprintf("processingunit: method %q of unit %q gets timers in unit %q", m.Name, m.Unit, u.name))
	}
	if o.Timeout != 0 || o.Lease != 0 || o.FinalRefusals {
		panic(fmt.Sprintf("processingunit: the timers of method %q have no option Timeout, Lease or FinalRefusals", m.Name))
	}
	o.Workers = cmp.Or(o.Workers, defaultTimerCalls)
	o = o.withDefaults()
	name := m.Name + ".timer"
	h := &timerHandler[Request, Response]{queue: timers.QueueOf(u.name, m.Name)}
	u.add("handler", name, func() { u.handlers[name] = h })
	u.add("timer", m.Name, func() {
		u.instance.jobSpaces = append(u.instance.jobSpaces, string(h.queue))
		u.setups = append(u.setups, func(ctx context.Context, g *grid.Grid) error {
			method, ok := u.handlers[m.Name].(methodHandler[Request, Response])
			if !ok {
				return fmt.Errorf("method %q has timers, but no handler: call its Handle", m.Name)
			}
			h.method, h.g = method.typedHandler, g
			engine.Host(g).Task(u.name, hosting.Handler, name, u.config.Logger) // before the grid makes one with its own log
			return h.queue.Prepare(ctx, g, o.Attempts)
		})
		u.workers = append(u.workers, func(c *workerPool) {
			if !c.handles {
				return
			}
			w := c.worker(hosting.Handler, name, o)
			poller := timers.NewPoller(c.g, timers.Config{
				Queue: h.queue, Unit: u.name, Handler: name, Route: methodSignature[Request, Response](u, m.Name).key,
				Calls: o.Workers, Attempts: o.Attempts, Backoff: w.retryDelay, Task: w.task,
			})
			c.wg.Go(func() { poller.Run(c.taking, c.working) })
		})
	})
	return &Timers[Request]{u, h.queue}
}

// Set schedules a call of the method at a time, or at once if that has passed, as part of tx. It replaces the time, the
// request and the failed attempts of a timer with the same key. The key is a string, a []byte or an integer.
//
// If that timer is just firing, one of the two transactions commits first, and neither fails. Set returns grid.ErrInvalid
// for a key of more than 256 bytes, a time after the year 9999 or a request without a routing key, and grid.ErrTooLarge for
// a request above 64 KiB. The transaction may continue after these.
func (t *Timers[Request]) Set(tx *grid.Tx, key any, at time.Time, request Request) error {
	g := t.unit.Grid()
	if g == nil {
		return &space.Error{Code: space.CodeInvalid, Detail: fmt.Sprintf("unit %q is not deployed", t.unit.name), Hint: "set timers in its functions"}
	}
	k, err := grid.Key(key)
	if err != nil {
		return err
	}
	routing, err := keyOf(&request)
	if err != nil {
		return err
	}
	if len(routing) == 0 || len(routing) > space.MaxKeyBytes {
		return &space.Error{
			Code: space.CodeInvalid, Detail: fmt.Sprintf("the routing key of a timer's request has %d bytes, not 1 to %d", len(routing), space.MaxKeyBytes),
			Hint: "the timer is unchanged",
		}
	}
	body, err := grid.Marshal(&request)
	if err != nil {
		return err
	}
	return t.queue.Set(tx, k, body, at, g.Wall())
}

// Cancel removes the timer with a key as part of tx, and reports whether there was one. If there was, and tx commits, its
// call has had no effect and will have none. A timer that has fired, was refused or is dead is not found.
func (t *Timers[Request]) Cancel(tx *grid.Tx, key any) (found bool, err error) {
	k, err := grid.Key(key)
	if err != nil {
		return false, err
	}
	return t.queue.Cancel(tx, k)
}

// timerHandler takes a timer and runs its method, in one transaction.
type timerHandler[Request, Response any] struct {
	queue timers.Queue
	// method and g are set when the unit is deployed.
	method typedHandler[Request, Response]
	g      *grid.Grid
}

// Bounds implements hosting.Bounded.
func (h *timerHandler[Request, Response]) Bounds() hosting.Bounds { return h.method.Bounds() }

// Serve implements grid.Handler.
func (h *timerHandler[Request, Response]) Serve(ctx context.Context, tx *grid.Txn, body []byte) ([]byte, error) {
	u := h.method.unit
	if err := u.begin(); err != nil {
		return nil, err
	}
	defer u.mu.running.Done()
	encoded, err := h.queue.Take(tx.Tx, body, h.g.Wall())
	if encoded == nil {
		return nil, err
	}
	// Another version may have written or routed the request. A misfit must not pass for a refusal, which ends the timer.
	var request Request
	if err := u.decode(encoded, &request); err != nil {
		return nil, errors.New(err.Error())
	}
	if key, err := keyOf(&request); err != nil || !bytes.Equal(key, tx.Key()) {
		return nil, fmt.Errorf("the request is routed by %q, but was sent with the key %q", key, tx.Key())
	}
	if _, err = h.method.serve(ctx, tx, request); isRefusal(err) {
		return nil, timers.Refused(err)
	}
	return nil, err
}
