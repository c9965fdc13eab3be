package source

import (
	"context"
	"strings"
	"time"
)

// MissedChanges is part of the trouble of a required sink that a cold start has stopped. No retry ends that.
const MissedChanges = "the sink was behind at a cold start, which has lost its backlog, so its tables may have rows of deleted entries; " +
	"nothing is written until you choose a side"

// missedProbeTime is how long CheckMissed waits for a sink that is not stopped.
const missedProbeTime = 3 * time.Second

// CheckMissed returns the error of a flush if it says that the sink is stopped with MissedChanges, and otherwise nil.
func CheckMissed(ctx context.Context, flush func(context.Context, string) error, sink string) error {
	ctx, cancel := context.WithTimeout(ctx, missedProbeTime)
	defer cancel()
	if err := flush(ctx, sink); err != nil && strings.Contains(err.Error(), MissedChanges) {
		return err
	}
	return nil
}
