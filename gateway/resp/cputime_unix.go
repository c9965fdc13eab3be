//go:build unix

package resp

import (
	"syscall"
	"time"
)

// cpuTimes returns the CPU time that the process has used. ok is false if the system does not say.
func cpuTimes() (user, system time.Duration, ok bool) {
	var use syscall.Rusage
	if syscall.Getrusage(syscall.RUSAGE_SELF, &use) != nil {
		return 0, 0, false
	}
	return time.Duration(use.Utime.Nano()), time.Duration(use.Stime.Nano()), true
}
