package datapump

import (
	"fmt"
	"time"
)

// owedPause is the longest pause between tries of an image that is owed: each reads the
// whole partition.
const owedPause = 5 * time.Minute

// owed is an image that a sink is to get though it might go on without: somebody has asked
// for it, or there is doubt about what the sink holds. Nobody else remembers that when a
// resync fails. Until the next try the sink follows with what it has, unless that may be wrong.
type owed struct {
	due      bool
	doubtful bool    // what the sink has may be wrong: nothing is added to it
	takeover bool    // it may replace what another history has written
	err      error   // of the last try
	retry    breaker // of tries
}

// ask makes an image due at once, for somebody who wants it whatever the sink holds.
func (o *owed) ask() {
	o.due, o.takeover, o.err = true, true, nil
	o.retry.succeed()
}

// done records that the sink has it.
func (o *owed) done() {
	o.due, o.doubtful, o.takeover, o.err = false, false, false, nil
	o.retry.succeed()
}

// tries reports whether it is time for the next try.
func (o *owed) tries(now time.Time) bool { return o.due && o.retry.wait(now) == 0 }

// failed records that a try has failed.
func (o *owed) failed(err error, now time.Time, chance float64) {
	if o.due {
		o.err = fmt.Errorf("its snapshot will be retried: %w", err)
		o.retry.fail(now, chance)
	}
}

// awakeLocked enqueues those of some feeds whose time has come, and returns how long it is
// to the next; 0: there is none.
func (p *Pump) awakeLocked(feeds map[*feed]struct{}, retry func(*feed) *breaker, now time.Time) (pause time.Duration) {
	for f := range feeds {
		if wait := retry(f).wait(now); wait == 0 {
			delete(feeds, f)
			p.enqueueLocked(f)
		} else if pause == 0 || wait < pause {
			pause = wait
		}
	}
	return pause
}
