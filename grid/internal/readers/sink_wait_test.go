package readers

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
)

// A reader waits for as long as its sink advances, asks for one resync meanwhile, and gives up when the sink stands still.
func TestWaitForASinkGoesOnWhileItAdvances(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var asked []bool
		states := []partitionProgress{
			{State: "fencing"}, {State: "resyncing"}, {State: "resyncing"}, {State: "following"}, {State: "following", Watermark: 5},
			{State: "resyncing", Watermark: 5, Trouble: "the database is away"},
		}
		err := awaitSink(t.Context(), true, func(_ context.Context, resync bool) error {
			asked = append(asked, resync)
			return context.DeadlineExceeded
		}, func(context.Context) sinkProgress { return sinkProgress{0: states[len(asked)]} })
		if !errors.Is(err, context.DeadlineExceeded) || !slices.Equal(asked, []bool{true, false, false, false, false}) {
			t.Errorf("the flushes asked for resyncs as %v, and the result is %v", asked, err)
		}
	})
}
