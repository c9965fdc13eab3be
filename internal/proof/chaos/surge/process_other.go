//go:build !linux

package surge

import (
	"errors"
	"time"
)

var errNeedsLinux = errors.New("that needs Linux")

func ownProcessors() ([]int, error)            { return nil, errNeedsLinux }
func moveTo([]int) error                       { return errNeedsLinux }
func processorTime(int) (time.Duration, error) { return 0, errNeedsLinux }
func pause(int, time.Duration) error           { return errNeedsLinux }
