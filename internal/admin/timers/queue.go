package timers

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/entry/jobstate"
)

const (
	// MaxKeyBytes leaves room for the longer key of a second dead timer: see space.DeadLetterKey.
	MaxKeyBytes = 256
	// MaxRequestBytes bounds the memory of the calls in progress, and leaves room for the record of a failure.
	MaxRequestBytes = 64 << 10
	// lastYear is the last one that JSON can represent.
	lastYear = 9999
)

// Queue is the name of the space that has the timers of one method.
type Queue string

// QueueOf returns the queue of a unit's method.
func QueueOf(unit, method string) Queue { return Queue(unit + "." + method + "-timers") }

// Dead returns the name of the dead-letter space that Prepare creates.
func (q Queue) Dead() string { return string(q) + "-dead" }

// Prepare creates the queue and its dead-letter space unless they exist, and sets the limit on attempts.
func (q Queue) Prepare(ctx context.Context, g *grid.Grid, attempts int) error {
	dead, err := ensureSpace(ctx, g, &space.Definition{Name: q.Dead(), Shape: space.ShapeFields})
	if err != nil {
		return err
	}
	def, err := ensureSpace(ctx, g, &space.Definition{
		Name: string(q), Shape: space.ShapeFields, Indexes: []space.Index{jobstate.TimerIndex()}, MaxAttempts: attempts, DeadLetter: dead.ID,
	})
	switch {
	case err != nil:
	case !jobstate.HasTimers(&def):
		err = invalid(fmt.Sprintf("space %q exists, and lacks the index of a queue of timers", q), "drop it, or rename the method")
	case def.MaxAttempts != attempts || def.DeadLetter != dead.ID:
		_, err = g.AlterSpace(ctx, def.Name, grid.Alteration{MaxAttempts: &attempts, DeadLetter: &dead.Name})
	}
	return err
}

func ensureSpace(ctx context.Context, g *grid.Grid, want *space.Definition) (space.Definition, error) {
	def, err := g.CreateSpace(ctx, *want)
	if errors.Is(err, grid.ErrSpaceConflict) {
		return g.Describe(ctx, want.Name)
	}
	return def, err
}

// Set writes a timer, in place of any other with its key. A time that has passed becomes now, so that the timer does not
// count as overdue. The write is blind, and so conflicts with nothing.
func (q Queue) Set(tx *grid.Tx, key, request []byte, at, now time.Time) error {
	const unchanged = "the timer is unchanged"
	switch {
	case len(key) == 0 || len(key) > MaxKeyBytes:
		return invalid(fmt.Sprintf("the key of a timer has %d bytes, not 1 to %d", len(key), MaxKeyBytes), unchanged)
	case at.UTC().Year() > lastYear:
		return invalid(fmt.Sprintf("%v is after the year %d", at, lastYear), unchanged)
	case len(request) > MaxRequestBytes:
		return &space.Error{
			Code: space.CodeTooLarge, Detail: fmt.Sprintf("the request of a timer has %d bytes, and at most %d fit", len(request), MaxRequestBytes),
			Hint: unchanged + "; store the data in a space, and pass its key",
		}
	case at.Before(now):
		at = now
	}
	value, err := jobstate.WithTimerDue(msgp.AppendMapHeader(nil, 0), at)
	if err == nil {
		value, err = msgp.SetField(nil, value, jobstate.TimerRequestField, request)
	}
	if err != nil {
		return err
	}
	return write(tx, string(q), key, value)
}

// Cancel removes a timer, and reports whether there was one.
func (q Queue) Cancel(tx *grid.Tx, key []byte) (bool, error) { return tx.Delete(string(q), key) }

// call is the body of a call that fires a timer. The fingerprint is of the value that the poller has read.
type call struct {
	Key         []byte `grid:"key"`
	Fingerprint []byte `grid:"fingerprint"`
}

// Take removes the timer that the body of a poller's call names, and returns its encoded request. It returns nil if the
// timer has been cancelled, replaced or fired since, or is not due by this process's clock.
func (q Queue) Take(tx *grid.Tx, body []byte, now time.Time) (request []byte, err error) {
	var c call
	if grid.Unmarshal(body, &c) != nil || len(c.Key) == 0 {
		return nil, &grid.HandlerError{Message: "malformed request: only the grid fires timers; call the method itself"}
	}
	e, found, err := q.unchanged(tx, c)
	if !found || jobstate.TimerDue(e.Value).After(now) {
		return nil, err
	}
	if _, err := q.Cancel(tx, c.Key); err != nil {
		return nil, err
	}
	request, _ = msgp.Field(e.Value, jobstate.TimerRequestField)
	return request, nil
}

// unchanged reads a timer, and reports whether it still has the value that a call is for. It compares content, since an
// entry has no version while it shares the commit of a hot key.
func (q Queue) unchanged(tx *grid.Tx, c call) (e grid.Entry, found bool, err error) {
	if e, err = tx.Read(string(q), c.Key); errors.Is(err, grid.ErrNotFound) {
		return e, false, nil
	}
	return e, err == nil && bytes.Equal(space.Fingerprint(e.Value), c.Fingerprint), err
}

// postpone records a failed attempt in a timer, and makes it due again later.
func (q Queue) postpone(tx *grid.Tx, e grid.Entry, failure *jobstate.Failure, due time.Time) error {
	value, err := failure.In(e.Value)
	if err == nil {
		value, err = jobstate.WithTimerDue(value, due)
	}
	if err != nil {
		return err
	}
	return write(tx, string(q), e.Key, value)
}

// bury moves a timer to the dead-letter space, beside any earlier dead timer with its key.
func (q Queue) bury(tx *grid.Tx, e grid.Entry, failure *jobstate.Failure) error {
	value, err := failure.In(e.Value)
	if err != nil {
		return err
	}
	key := e.Key
	if _, err := tx.Read(q.Dead(), key); err == nil {
		key = space.DeadLetterKey(key, e.Version)
	} else if !errors.Is(err, grid.ErrNotFound) {
		return err
	}
	if _, err := q.Cancel(tx, e.Key); err != nil {
		return err
	}
	return write(tx, q.Dead(), key, value)
}

func write(tx *grid.Tx, spaceName string, key, value []byte) error {
	return tx.Write(spaceName, grid.Entry{Key: key, Value: value, Kind: grid.Fields, Lease: grid.Forever})
}

func invalid(detail, hint string) error {
	return &space.Error{Code: space.CodeInvalid, Detail: detail, Hint: hint}
}
