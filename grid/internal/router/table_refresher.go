package router

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
)

// tableAge is how often an active remote router checks for a newer partition table. Until it has
// the new table, its requests for a moved partition take an extra hop: see Forwarder.
const tableAge = time.Second

// tableRefresher polls for a newer partition table in the background. Requests trigger the polls,
// so an idle router sends none.
type tableRefresher struct {
	next atomic.Int64 // time of the next poll, in Unix nanoseconds
	wg   sync.WaitGroup

	mu     sync.Mutex
	cancel context.CancelFunc // cancels the last poll
	closed bool
}

// onRequest is called for each request to a member, and starts a poll if one is due. It does not
// block.
func (l *tableRefresher) onRequest(t *RemoteTopology, member *rpc.Remote) {
	known, now, next := t.State(), time.Now(), l.next.Load()
	if now.UnixNano() < next {
		return
	}
	age := tableAge
	if known.Level < space.LevelManaged {
		age = time.Minute // partitions cannot move yet, and members may answer with the whole state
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
