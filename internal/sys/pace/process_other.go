//go:build !unix

package pace

import "time"

// ProcessTime returns 0: the processor time is unknown here.
func ProcessTime() time.Duration { return 0 }
