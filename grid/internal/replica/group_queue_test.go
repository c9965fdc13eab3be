package replica

import (
	"runtime"
	"slices"
	"testing"
	"time"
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
