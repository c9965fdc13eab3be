//go:build unix

package pace

import (
	"syscall"
	"time"
)

// ProcessTime returns the processor time that this process has used, or 0 if that is unknown.
func ProcessTime() time.Duration {
	var own syscall.Rusage
	if syscall.Getrusage(syscall.RUSAGE_SELF, &own) != nil {
		return 0
	}
	return time.Duration(own.Utime.Nano() + own.Stime.Nano())
}
