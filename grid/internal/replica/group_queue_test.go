package replica

import (
	"runtime"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spacegrid/spacegrid/internal/sys/commitdelay"
)

// A caller that is runnable when a batch is taken gets its command into that batch.
func TestThoseWhoAreReadyShareAnEntry(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1)) // so that other goroutines only run when this one yields
	q := newProposalQueue()
	put := func() {
		if err := q.put(queuedCommand{command: []byte("x")}); err != nil {
			t.Error(err)
		}
	}
	shared := 0
	for range 10 { // The scheduler may well return to this goroutine first, now and then.
		put()
		for range 3 {
			go put()
		}
		shared = max(shared, len(q.take(nil, maxEntryCommands, maxEntryBytes)))
		for q.len() > 0 {
			q.take(nil, maxEntryCommands, maxEntryBytes)
		}
	}
	if shared < 4 {
		t.Errorf("of 4 commands that were ready, an entry has at most %d", shared)
	}
}

type callerState bool

func (gaveUp callerState) GaveUp() bool { return bool(gaveUp) }

// Commands whose callers have given up are dropped and take no room in an entry, and a backlog is reported.
func TestQueueDropsAbandonedCommands(t *testing.T) {
	q, backlogs := newProposalQueue(), 0
	q.onBacklog = func(time.Duration) { backlogs++ }
	for _, caller := range []Caller{callerState(true), nil, callerState(true), callerState(false), nil} {
		if err := q.put(queuedCommand{command: []byte("x"), caller: caller}); err != nil {
			t.Fatal(err)
		}
	}
	var dropped []bool
	for _, w := range q.take(nil, 2, 1000) {
		dropped = append(dropped, w.dropped)
	}
	if rest := q.take(nil, 2, 1000); !slices.Equal(dropped, []bool{true, false, true, false}) || len(rest) != 1 || backlogs != 1 || q.mu.bytes != 0 {
		t.Errorf("dropped %v, then %d commands; %d backlogs", dropped, len(rest), backlogs)
	}
}

// A leader waits until the callers of its last round have submitted again, for at most twice that round. It never waits for a
// few callers, with a full round, or after a fast one.
func TestALeaderGathersOnlyUnderLoad(t *testing.T) {
	const think = 500 * time.Microsecond
	for _, c := range []struct {
		done, backlog, returning int
		took, want               time.Duration
	}{
		{done: 20, backlog: 10, returning: 20, took: 4 * time.Millisecond, want: think},
		{done: 20, backlog: 10, returning: 19, took: 2 * time.Millisecond, want: 4 * time.Millisecond},
		{done: 20, returning: 20, took: time.Second, want: think},
		{done: 2, backlog: 2, took: time.Second},
		{done: 20, backlog: commitdelay.FullRound, took: time.Second},
		{done: 20, backlog: 10, took: time.Millisecond},
	} {
		synctest.Test(t, func(t *testing.T) {
			q := newProposalQueue()
			put := func(n int) {
				for range n {
					if err := q.put(queuedCommand{command: []byte("x")}); err != nil {
						t.Error(err)
					}
				}
			}
			put(c.backlog)
			defer time.AfterFunc(think, func() { put(c.returning) }).Stop()
			began := time.Now()
			if q.gather(c.done, c.backlog, c.took); time.Since(began) != c.want {
				t.Errorf("%+v: waited %v", c, time.Since(began))
			}
		})
	}
}

// The limits of the queue and of an entry count the commands within a batch.
func TestABatchCountsForItsCommands(t *testing.T) {
	const size = maxEntryCommands / 2
	q := newProposalQueue()
	for full := false; !full; {
		full = q.put(queuedCommand{command: []byte("x"), further: size - 1}) != nil
	}
	if n := q.len(); n != maxWaiting {
		t.Errorf("the queue is full at %d commands, want %d", n, maxWaiting)
	}
	if n := len(q.take(nil, maxEntryCommands, maxEntryBytes)); n != 2 || q.len() != maxWaiting-maxEntryCommands {
		t.Errorf("an entry has %d batches, and %d commands are left", n, q.len())
	}
}
