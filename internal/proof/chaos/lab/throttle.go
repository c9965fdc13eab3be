package lab

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

// throttleEvery is how often a throttled member's CPU time is checked.
const throttleEvery = 10 * time.Millisecond

// Throttle gives a running member a CPU quota, in cores, by pausing it whenever it has used more. Members that
// share a machine then behave as if each had its own. Throttle blocks until ctx ends.
func (m *Member) Throttle(ctx context.Context, quota float64) error {
	return ThrottleProcess(ctx, m.PID(), quota)
}

// ThrottleProcess is Throttle for a member that another process has started.
func ThrottleProcess(ctx context.Context, pid int, quota float64) error {
	began := time.Now()
	before, err := processorTime(pid)
	for err == nil && backoff.Pause(ctx, throttleEvery) {
		var used time.Duration
		used, err = processorTime(pid)
		if ahead := time.Duration(float64(used-before)/quota) - time.Since(began); err == nil && ahead > 0 {
			err = pauseFor(pid, ahead)
		}
	}
	return err
}

// ProcessorTime returns what the member's process has used. It needs Linux.
func (m *Member) ProcessorTime() (time.Duration, error) { return processorTime(m.PID()) }

// processorTime returns what a process has used. Linux counts it in hundredths of a second.
func processorTime(pid int) (time.Duration, error) {
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return 0, err
	}
	fields := strings.Fields(string(b[bytes.LastIndexByte(b, ')')+1:]))
	var user, system int64
	_, err = fmt.Sscan(fields[11]+" "+fields[12], &user, &system)
	return time.Duration(user+system) * 10 * time.Millisecond, err
}
