package bench

import (
	"fmt"
	"time"

	"golang.org/x/sys/unix"
)

// processorTime returns the user and system time of all threads of a process. It reads the process's CPU clock, which
// counts nanoseconds, whereas /proc counts hundredths of a second.
func processorTime(pid int) (time.Duration, error) {
	const schedulerClock = 2
	var t unix.Timespec
	//nolint:gosec // the id of a process has 22 bits at most
	if err := unix.ClockGettime(int32(^pid<<3|schedulerClock), &t); err != nil { // as in clock_getcpuclockid(3)
		return 0, fmt.Errorf("bench: read the processor time of process %d: %w", pid, err)
	}
	return time.Duration(t.Nano()), nil
}
