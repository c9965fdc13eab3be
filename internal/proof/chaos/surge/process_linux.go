package surge

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"strconv"
	"time"

	"golang.org/x/sys/unix"
)

func ownProcessors() (all []int, err error) {
	var set unix.CPUSet
	err = unix.SchedGetaffinity(0, &set)
	for i := 0; len(all) < set.Count(); i++ {
		if set.IsSet(i) {
			all = append(all, i)
		}
	}
	return all, err
}

// moveTo sets the affinity of all threads of this process. A second pass finds those that began during the first.
func moveTo(processors []int) error {
	var set unix.CPUSet
	for _, i := range processors {
		set.Set(i)
	}
	for range 2 {
		threads, err := os.ReadDir("/proc/self/task")
		if err != nil {
			return fmt.Errorf("surge: list the threads: %w", err)
		}
		for _, thread := range threads {
			id, err := strconv.Atoi(thread.Name())
			if err == nil {
				err = unix.SchedSetaffinity(id, &set)
			}
			if err != nil && !errors.Is(err, unix.ESRCH) { // it may have ended
				return fmt.Errorf("surge: move a thread to the processors %v: %w", processors, err)
			}
		}
	}
	runtime.SetDefaultGOMAXPROCS()
	return nil
}

// processorTime reads a process's CPU-time clock, whose id is that of clock_getcpuclockid.
func processorTime(pid int) (time.Duration, error) {
	const scheduledTime = 2 // CPUCLOCK_SCHED
	var t unix.Timespec
	if err := unix.ClockGettime(int32(^pid<<3|scheduledTime), &t); err != nil {
		return 0, fmt.Errorf("surge: read the processor time of process %d: %w", pid, err)
	}
	return time.Duration(t.Nano()), nil
}

func pause(pid int, d time.Duration) error {
	if err := unix.Kill(pid, unix.SIGSTOP); err != nil {
		return err
	}
	time.Sleep(d)
	return unix.Kill(pid, unix.SIGCONT)
}
