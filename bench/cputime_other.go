//go:build !linux

package bench

import (
	"errors"
	"time"
)

func processorTime(int) (time.Duration, error) {
	return 0, errors.New("bench: the processor time of a process can be read only on Linux")
}
