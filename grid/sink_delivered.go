package grid

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
)

const (
	// deliveredWait limits each of the two waits of CheckDelivered.
	deliveredWait = 5 * time.Second
	// countedLetters is how many dead letters it asks for at a time, and where it stops counting.
	countedLetters = 1000
)

// CheckDelivered reports whether removing a sink, or dropping some of its spaces, would discard writes.
// It returns ErrConflict if the sink has dead letters, of the given spaces if there are any. It returns
// ErrUnavailable if a required sink does not have all earlier writes within five seconds, or cannot list
// its letters in another five; each wait takes at most a third of the time that ctx has left. An optional
// sink may miss changes anyway, so only the letters that it can list count. Writes after the call are not covered.
func (g *Grid) CheckDelivered(ctx context.Context, sink string, spaces ...string) error {
	if err := g.knowSink(ctx, sink); err != nil {
		return err
	}
	required := slices.ContainsFunc(g.router.State().Sinks, func(s cluster.Sink) bool { return s.Name == sink && s.Required })
	var behind error
	if required {
		limited, cancel := limitDeliveredWait(ctx)
		behind = g.FlushSink(limited, sink)
		cancel()
	}
	letters, unlisted := g.countLetters(ctx, sink, spaces)
	failed := errors.Join(behind, unlisted)
	switch {
	case letters > 0:
		return &space.Error{
			Code: space.CodeConflict, Detail: fmt.Sprintf("sink %s has %s", sink, describeLetters(letters)),
			Hint: fmt.Sprintf("nothing was changed; see spacegrid pump dead list %s, and replay or drop them", sink),
		}
	case errors.Is(failed, ErrDenied), errors.Is(failed, ErrLogin):
		return failed
	case behind != nil:
		return sinkUnavailable(sink, "has not received all writes")
	case unlisted != nil && required:
		return sinkUnavailable(sink, "cannot list its dead letters")
	}
	return nil
}

// sinkUnavailable returns an error that matches ErrUnavailable, without that one's advice about leaders.
func sinkUnavailable(sink, problem string) error {
	return &space.Error{
		Code: space.CodeUnreachable, Detail: "sink " + sink + " " + problem,
		Hint: fmt.Sprintf("nothing was changed; see spacegrid pump status %s, and let it deliver its writes", sink),
	}
}

// limitDeliveredWait leaves a part of the caller's time for the command that follows the check.
func limitDeliveredWait(ctx context.Context) (context.Context, context.CancelFunc) {
	wait := deliveredWait
	if deadline, ok := ctx.Deadline(); ok {
		wait = min(wait, time.Until(deadline)/3)
	}
	return context.WithTimeout(ctx, wait)
}

// countLetters counts dead letters and the changes parked behind them, up to about countedLetters.
func (g *Grid) countLetters(ctx context.Context, sink string, spaces []string) (n int, err error) {
	ctx, cancel := limitDeliveredWait(ctx)
	defer cancel()
	for after := (DeadLetterID{}); n < countedLetters; {
		page, err := g.DeadLetters(ctx, sink, after, countedLetters)
		if errors.Is(err, ErrInvalid) { // a kind of sink that keeps none
			break
		}
		if len(page) == 0 {
			return n, err
		}
		for i := range page {
			if after = page[i].DeadLetterID; len(spaces) == 0 || slices.Contains(spaces, page[i].Space) {
				n++
			}
		}
	}
	return n, nil
}

func describeLetters(n int) string {
	switch {
	case n == 1:
		return "1 dead letter, a write that it has refused"
	case n >= countedLetters:
		return fmt.Sprintf("at least %d dead letters, writes that it has refused or parked", n)
	}
	return fmt.Sprintf("%d dead letters, writes that it has refused or parked", n)
}
