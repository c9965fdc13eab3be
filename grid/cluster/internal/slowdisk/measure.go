package slowdisk

import "time"

// tickEvery is the resolution of Timing.Waited.
const tickEvery = 5 * time.Millisecond

// Timing is how long a sync took.
type Timing struct {
	Elapsed time.Duration
	// Waited is the part of Elapsed in which the process was able to run, and so was waiting for the disk.
	Waited time.Duration
}

// Measure times a call of sync. On a busy machine a sync takes long because its goroutines wait for a processor. So
// another goroutine counts the ticks of a ticker meanwhile: it waits for a processor as well, and misses the ticks of
// that time.
func Measure(sync func() error) (Timing, error) {
	ticker := time.NewTicker(tickEvery)
	defer ticker.Stop()
	return measure(sync, ticker.C)
}

func measure(sync func() error, ticks <-chan time.Time) (Timing, error) {
	done, counted := make(chan struct{}), make(chan time.Duration)
	go func() {
		for waited := time.Duration(0); ; waited += tickEvery {
			select {
			case <-ticks:
			case <-done:
				counted <- waited
				return
			}
		}
	}()
	began := time.Now()
	err := sync()
	elapsed := time.Since(began)
	close(done)
	return Timing{Elapsed: elapsed, Waited: min(<-counted, elapsed)}, err
}
