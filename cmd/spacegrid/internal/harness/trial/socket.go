package trial

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/workload"
)

const (
	// socketPause is what a client waits between two attempts to connect.
	socketPause = 50 * time.Millisecond
	// maxViolations bounds how much is said about one client.
	maxViolations = 12
)

// follower is a WebSocket client that keeps what it has seen, and goes on at
// another member when it loses one. It drops what it has seen before the cursor
// that it goes on from, as the protocol says.
type follower struct {
	space string
	doors []string // for HTTP, in the order in which they are tried

	mu         sync.Mutex
	seen       map[int]uint64    // last change, by partition
	changes    map[string]uint64 // change that each key was last written by
	events     int
	repeated   int // sent again behind a cursor, and dropped
	resets     int
	violations []string
	connects   int
	lostAt     time.Time     // when the connection broke
	away       time.Duration // the longest time until events came again

	cursor string
	stop   context.CancelFunc
	done   chan struct{}
}

// follow begins to watch a space from its snapshot.
func follow(ctx context.Context, space string, doors []string) *follower {
	f := &follower{space: space, doors: doors, seen: map[int]uint64{}, changes: map[string]uint64{}, done: make(chan struct{})}
	ctx, f.stop = context.WithCancel(ctx)
	go f.run(ctx)
	return f
}

// close ends the client and waits for it.
func (f *follower) close() {
	f.stop()
	<-f.done
}

func (f *follower) run(ctx context.Context) {
	defer close(f.done)
	for i := 0; ctx.Err() == nil; i++ {
		err := f.connection(ctx, f.doors[i%len(f.doors)])
		if ctx.Err() != nil {
			return
		}
		f.mu.Lock()
		if f.lostAt.IsZero() && f.connects > 0 {
			f.lostAt = time.Now()
		}
		f.mu.Unlock()
		if bad, ok := errors.AsType[*protocolError](err); ok {
			f.violatef("%v", bad)
			return
		}
		cli.Sleep(ctx, socketPause)
	}
}

// protocolError is an answer that a member should not give.
type protocolError struct{ text string }

func (e *protocolError) Error() string { return e.text }

// connection serves one connection until it breaks.
func (f *follower) connection(ctx context.Context, door string) error {
	s, err := workload.OpenSocket(ctx, nil, door, f.space, f.cursor)
	if err != nil {
		return err
	}
	unhook := context.AfterFunc(ctx, s.Close) // which ends the read below
	defer unhook()
	defer s.Close()
	fresh := map[int]bool{} // partitions that have gone on over this connection
	for {
		frame, err := s.Next()
		if errors.Is(err, workload.ErrMessage) {
			return &protocolError{err.Error()}
		}
		if err != nil {
			return err
		}
		if err := f.take(frame, fresh); err != nil {
			return err
		}
	}
}

// take works in one message.
func (f *follower) take(frame *workload.SocketFrame, fresh map[int]bool) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	switch frame.T {
	case "watching":
		if f.cursor != "" && !frame.Resumed {
			f.violateLockedf("a cursor was not continued")
		}
		f.connects++
	case "reset":
		f.resets++
		f.violateLockedf("a reset: %s", frame.Reason)
	case "error":
		return &protocolError{frame.Message}
	}
	for _, e := range frame.Entries {
		f.seen[e.Partition] = max(f.seen[e.Partition], e.Seq)
		f.changes[e.Key] = e.Seq
	}
	for _, e := range frame.Events {
		switch last := f.seen[e.Partition]; {
		case e.Seq > last:
		case fresh[e.Partition]:
			f.violateLockedf("partition %d: change %d came after %d", e.Partition, e.Seq, last)
			continue
		default:
			f.repeated++
			continue
		}
		fresh[e.Partition] = true
		f.seen[e.Partition] = e.Seq
		if f.changes[e.Key] != 0 {
			f.violateLockedf("key %s, written once, changed at %d and %d", e.Key, f.changes[e.Key], e.Seq)
		}
		f.changes[e.Key] = e.Seq
		f.events++
		if !f.lostAt.IsZero() {
			f.away = max(f.away, time.Since(f.lostAt))
			f.lostAt = time.Time{}
		}
	}
	if frame.Cursor != "" {
		f.cursor = frame.Cursor
	}
	return nil
}

func (f *follower) violatef(format string, args ...any) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.violateLockedf(format, args...)
}

func (f *follower) violateLockedf(format string, args ...any) {
	if len(f.violations) < maxViolations {
		f.violations = append(f.violations, fmt.Sprintf(format, args...))
	}
}

// count returns how many keys the client knows.
func (f *follower) count() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.changes)
}
