package serve

import (
	"fmt"
	"os"
	"strings"
	"sync/atomic"
	"time"
)

// offsetClock returns a wall clock that is skewed by the offset in a file, in the format of
// [time.ParseDuration]. It is for testing a member with a wrong clock. Every call reads the file,
// so a test can make the clock jump. While the file is unreadable or invalid, the last offset
// applies.
func offsetClock(path string) (func() time.Time, error) {
	first, err := clockOffset(path)
	if err != nil {
		return nil, err
	}
	var last atomic.Int64
	last.Store(int64(first))
	return func() time.Time {
		if d, err := clockOffset(path); err == nil {
			last.Store(int64(d))
		}
		// Without the monotonic reading, which a wrong clock does not have either.
		return time.Now().Round(0).Add(time.Duration(last.Load()))
	}, nil
}

func clockOffset(path string) (time.Duration, error) {
	b, err := os.ReadFile(path)
	if err != nil {
		return 0, err
	}
	d, err := time.ParseDuration(strings.TrimSpace(string(b)))
	if err != nil {
		return 0, fmt.Errorf("%s: %w", path, err)
	}
	return d, nil
}
