package surge

import (
	"context"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

// throttlePeriod is how often a busy member is paused. A sale waits for several pauses, so they must be far shorter
// than its deadline. Those of lab.ThrottleProcess are not, with a low quota.
const throttlePeriod = 20 * time.Millisecond

// Throttle gives each of some processes a quota in cores until ctx ends. It is spacegrid bench throttle.
func Throttle(ctx context.Context, pids []int, quota float64) error {
	var throttles errgroup.Group
	for _, pid := range pids {
		throttles.Go(func() error { return throttleOne(ctx, pid, quota) })
	}
	return throttles.Wait()
}

// throttleOne pauses a process whenever it has used more than its quota since the call.
func throttleOne(ctx context.Context, pid int, quota float64) error {
	began := time.Now()
	before, err := processorTime(pid)
	for err == nil && backoff.Pause(ctx, time.Duration(min(quota, 1)*float64(throttlePeriod))) {
		var used time.Duration
		used, err = processorTime(pid)
		if ahead := time.Duration(float64(used-before)/quota) - time.Since(began); err == nil && ahead > 0 {
			err = pause(pid, ahead)
		}
	}
	return err
}
