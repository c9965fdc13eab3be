package pace

import (
	"testing"
	"testing/synctest"
	"time"
)

// rested returns how long a job is throttled over a number of steps of the given length.
func rested(j Job, times int, work time.Duration) time.Duration {
	began := time.Now()
	for range times {
		time.Sleep(work)
		j.Step()
	}
	return time.Since(began) - time.Duration(times)*work
}

func TestRests(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		patience, work time.Duration
		times          int
		want           time.Duration
	}{
		"not within a stint":      {time.Hour, ms / 10, 9, 0},
		"four times as long":      {time.Hour, ms / 10, 100, 40 * ms},
		"briefly after a wait":    {time.Hour, time.Second, 1, throttleFactor * maxTimeSlice},
		"until patience is spent": {10 * ms, ms, 100, 10 * ms},
		"never without patience":  {0, ms, 100, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			if got := rested(Begin(c.patience), c.times, c.work); got != c.want {
				t.Errorf("%s: it has rested for %v, want %v", name, got, c.want)
			}
		})
	}
}

func TestTimeBeforeResumeIsNotTheJobs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := Begin(time.Hour)
		time.Sleep(time.Minute)
		if j.Resume(); rested(j, 1, timeSlice/2) != 0 {
			t.Error("it rests for a time in which it did not work")
		}
	})
}
