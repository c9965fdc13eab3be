package source

import (
	"context"
	"strings"
	"time"
)

// MissedChanges is part of the trouble of a required sink that a cold start has stopped. No retry ends that.
const MissedChanges = "the sink was behind at a cold start, which has lost its backlog, so its tables may have rows of deleted entries; " +
	"nothing is written until you choose a side"

// SetBack is part of the trouble of a sink with shared tables whose database has lost writes. No retry ends that.
const SetBack = "the database lacks writes that it had, or a table was replaced, and SQL writes its tables too; nothing is written until you choose a side"

// missedProbeTime is how long CheckMissed waits for a sink that is not stopped.
const missedProbeTime = 3 * time.Second

// CheckMissed returns the error of a flush if it says that the sink is stopped with MissedChanges or SetBack, and otherwise nil.
func CheckMissed(ctx context.Context, flush func(context.Context, string) error, sink string) error {
	ctx, cancel := context.WithTimeout(ctx, missedProbeTime)
	defer cancel()
	if err := flush(ctx, sink); err != nil && (strings.Contains(err.Error(), MissedChanges) || strings.Contains(err.Error(), SetBack)) {
		return err
	}
	return nil
}
