package grid

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"math"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
)

// redeliveryChecks is how often in each ConsumeOptions.RedeliverAfter a consumer looks for entries that are due.
const redeliveryChecks = 4

var (
	maxStreamID      = structure.StreamID{Ms: math.MaxUint64, Seq: math.MaxUint64}
	errRedeliveryDue = errors.New("grid: it is time to look for entries to redeliver")
)

// ConsumeOptions configure [Stream.Consume].
type ConsumeOptions struct {
	// Batch is the number of entries that are fetched at a time; 0 means 1. Those that are left when the
	// loop ends are pending, and are redelivered.
	Batch int
	// RedeliverAfter is how long an entry of the group may go without an Ack before this consumer takes
	// it over; 0 means 30 seconds. It is measured by the clocks of the consumers.
	RedeliverAfter time.Duration
}

// CreateGroup creates a consumer group that begins after an ID, and the stream if it does not exist.
// If the group exists, it changes nothing.
func (s Stream[T]) CreateGroup(ctx context.Context, group string, after StreamID) error {
	_, err := s.do(ctx, &structure.SetGroup{Group: []byte(group), Last: structure.StreamID(after), Read: -1, MakeStream: true})
	if errors.Is(err, ErrExists) {
		return nil
	}
	return err
}

// DropGroup removes a consumer group with its pending entries. It is not an error if there is none.
func (s Stream[T]) DropGroup(ctx context.Context, group string) error {
	_, err := s.do(ctx, &structure.DropGroup{Group: []byte(group)})
	if errors.Is(err, ErrNotFound) {
		return nil
	}
	return err
}

// Consume is a consumer loop with at-least-once delivery. It yields entries that no other consumer of
// the group has, and blocks for more, also through failovers. Each entry is pending until [Stream.Ack],
// and is redelivered if that takes too long. The loop ends with the cause of ctx, or with ErrNotFound
// if there is no such group.
func (s Stream[T]) Consume(ctx context.Context, group, consumer string, o ConsumeOptions) iter.Seq2[StreamEntry[T], error] {
	return paged(func() pager {
		c := &groupConsumer{
			structureRef: s.structureRef, group: []byte(group), name: []byte(consumer), now: s.nowMillis,
			batch: cmp.Or(o.Batch, 1), idle: cmp.Or(o.RedeliverAfter, space.DefaultClaimLease),
		}
		return func() ([]structure.Element, bool, error) {
			page, err := c.next(ctx)
			return page, len(page) > 0, s.groupError(group, err)
		}
	}, decodeStreamEntry[T])
}

// Ack marks entries as done for a group, and returns how many were pending. They stay in the stream.
func (s Stream[T]) Ack(ctx context.Context, group string, ids ...StreamID) (int, error) {
	ack := &structure.Ack{Group: []byte(group), IDs: make([]structure.StreamID, len(ids))}
	for i, id := range ids {
		ack.IDs[i] = structure.StreamID(id)
	}
	r, err := s.do(ctx, ack)
	return r.Count, err
}

// Pending returns the number of entries that a group has been given and has not acknowledged, or
// ErrNotFound if there is no such group.
func (s Stream[T]) Pending(ctx context.Context, group string) (int, error) {
	r, err := s.do(ctx, &structure.Pending{Group: []byte(group), Limit: 1})
	return r.Count, s.groupError(group, err)
}

// groupError replaces the refusals for a missing stream and a missing group.
func (s structureRef) groupError(group string, err error) error {
	if !errors.Is(err, ErrNotFound) && !errors.Is(err, ErrUnmet) {
		return err
	}
	return &space.Error{Code: space.CodeNotFound, Detail: fmt.Sprintf("stream %.64q has no group %.64q", s.key, group), Hint: "call CreateGroup first"}
}

// groupConsumer is the state of one loop of Consume. While it is idle it only reads.
type groupConsumer struct {
	structureRef
	group, name []byte
	now         func() int64 // in milliseconds since 1970
	batch       int
	idle        time.Duration
	nextCheck   time.Time // for entries to redeliver
}

// next returns the next batch: overdue entries if it is time to look for them, and otherwise new ones.
// Only in a transaction is it empty.
func (c *groupConsumer) next(ctx context.Context) ([]structure.Element, error) {
	if c.batch < 0 || c.idle < time.Millisecond {
		return nil, &space.Error{Code: space.CodeInvalid, Detail: "a negative batch, or a redelivery after less than a millisecond"}
	}
	for woken := false; ; woken = true {
		if !time.Now().Before(c.nextCheck) {
			page, err := c.redeliver(ctx)
			if len(page) > 0 || err != nil && !c.mayRetry(err) {
				return page, err
			}
			c.nextCheck = time.Now().Add(c.idle / redeliveryChecks)
		}
		waiting, cancel := context.WithDeadlineCause(ctx, c.nextCheck, errRedeliveryDue)
		page, err := c.await(waiting, func(again bool) ([]structure.Element, error) { return c.deliver(ctx, woken || again) })
		cancel()
		if !errors.Is(err, errRedeliveryDue) && !c.mayRetry(err) {
			return page, err
		}
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
	}
}

// mayRetry reports whether the loop goes on after an error. A delivery whose reply was lost is
// pending, and so comes again.
func (c *groupConsumer) mayRetry(err error) bool {
	return c.tx == nil && !errors.Is(err, ErrClosed) && (errors.Is(err, ErrUnavailable) || errors.Is(err, ErrIndeterminate))
}

// redeliver takes over entries that have been pending for too long.
func (c *groupConsumer) redeliver(ctx context.Context) ([]structure.Element, error) {
	now, idle := c.now(), c.idle.Milliseconds()
	due, err := c.do(ctx, &structure.Pending{Group: c.group, Last: maxStreamID, Limit: c.batch, DeliveredBy: max(now-idle, 1)})
	if len(due.Elements) == 0 {
		return nil, err
	}
	claim := &structure.Claim{Group: c.group, Consumer: c.name, MinIdle: idle, Now: now, Delivered: now, Deliveries: -1}
	for _, x := range due.Elements {
		pending, _ := structure.ParsePending(x)
		claim.IDs = append(claim.IDs, pending.ID)
	}
	return c.consume(ctx, claim)
}

// deliver takes new entries. With look it first reads whether there are any.
func (c *groupConsumer) deliver(ctx context.Context, look bool) ([]structure.Element, error) {
	if look {
		if behind, err := c.isBehind(ctx); !behind {
			return nil, err
		}
	}
	return c.consume(ctx, &structure.ReadGroup{Group: c.group, Consumer: c.name, Limit: c.batch, Now: c.now()})
}

// isBehind reports whether the stream has entries that the group has not been given.
func (c *groupConsumer) isBehind(ctx context.Context) (bool, error) {
	groups, err := c.do(ctx, &structure.Groups{})
	for _, x := range groups.Elements {
		if g, _ := structure.ParseGroup(x); bytes.Equal(g.Name, c.group) {
			r, err := c.do(ctx, &structure.Count{Kind: c.kind, Span: structure.Span{By: structure.ByID, Min: boundAfter(StreamID(g.Last))}})
			return r.Count > 0, err
		}
	}
	return false, cmp.Or(err, ErrNotFound)
}
