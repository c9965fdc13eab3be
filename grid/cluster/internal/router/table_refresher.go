package router

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
)

// tableAge is how old the table of a remote router in use may be. Until it has the new one, its
// requests for a partition that has moved take a detour: see Forwarder.
const tableAge = time.Second

// tableRefresher asks for a newer table now and then, beside the requests. An idle router asks nothing.
type tableRefresher struct {
	next atomic.Int64 // when to ask again, in nanoseconds since 1970
	wg   sync.WaitGroup

	mu     sync.Mutex
	cancel context.CancelFunc // of the last question
	closed bool
}

// onRequest is told that a member is sent a request. It does not block.
func (l *tableRefresher) onRequest(t *RemoteTopology, member *rpc.Remote) {
	known, now, next := t.State(), time.Now(), l.next.Load()
	if now.UnixNano() < next {
		return
	}
	age := tableAge
	if known.Level < space.LevelManaged {
		age = time.Minute // nothing moves yet, and the members may answer with the whole state
	}
	if !l.next.CompareAndSwap(next, now.Add(age).UnixNano()) || next == 0 {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), tableAge)
	l.cancel = cancel
	l.wg.Go(func() {
		defer cancel()
		s, err := rpc.StateAfter(ctx, member, known.TableVersion)
		if err != nil || s == nil || s.Cluster != known.Cluster {
			return
		}
		select {
		case t.refreshLock <- struct{}{}:
			_ = t.learn(s, 0) // the next request reports it
			<-t.refreshLock
		case <-ctx.Done():
		}
	})
}

func (l *tableRefresher) close() {
	l.mu.Lock()
	if l.closed = true; l.cancel != nil {
		l.cancel()
	}
	l.mu.Unlock()
	l.wg.Wait()
}
