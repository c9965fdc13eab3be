package replica

import (
	"runtime"
	"testing"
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
