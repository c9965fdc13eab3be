package resp

import (
	"sync"
	"sync/atomic"

	"github.com/spacegrid/spacegrid/internal/service/pubsub"
)

// maxPushBytes limits the pushes that wait for one connection. Beyond it the connection is closed.
const maxPushBytes = pubsub.MaxQueueBytes

// push is a message that the client has not asked for. It is encoded when it is written, for the
// protocol that the connection speaks then.
type push struct {
	size  int
	write func(w *Writer)
}

// pushQueue holds the pushes of one connection, and decides who may write to its socket.
//
// The connection's goroutine holds the socket from the start of a batch until its replies are written,
// and appends the waiting pushes to them. A push therefore never splits a reply, and never overtakes the
// reply of a command that has begun, which client tracking relies on. While the connection is idle or
// blocked, a goroutine of the queue writes instead; it exists only while there are pushes.
type pushQueue struct {
	conn *conn
	some atomic.Bool // items is not empty; lets a batch skip the lock

	mu      sync.Mutex
	idle    sync.Cond // signals the end of writing
	items   []push
	bytes   int  // of items and of those being written
	held    bool // the connection's goroutine has the socket, or waits for it
	writing bool // the queue's goroutine runs
	closed  bool
}

func (q *pushQueue) init(c *conn) { q.conn, q.idle.L = c, &q.mu }

// add queues a push. If the queue is full, it closes the connection and returns false. Any goroutine may
// call it, and it does not block.
func (q *pushQueue) add(p push) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	switch {
	case q.closed:
		return true
	case q.bytes+p.size > maxPushBytes:
		q.conn.server.stats.slowReaders.Add(1)
		q.disconnectLocked(pubsub.ErrSlow)
		return false
	}
	q.items, q.bytes = append(q.items, p), q.bytes+p.size
	q.some.Store(true)
	q.startWriter()
	return true
}

// disconnect closes the connection, so that its client notices that pushes are missing. It does not block.
func (q *pushQueue) disconnect(reason error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.disconnectLocked(reason)
}

func (q *pushQueue) disconnectLocked(reason error) {
	if q.closed {
		return
	}
	q.closed, q.items = true, nil
	c := q.conn
	// Closing a TLS connection may block. The connection's goroutine still counts in running.
	c.server.running.Go(func() {
		c.server.config.Logger.Warn("a subscriber is disconnected", "client", c.session.ID(), "remote", c.net.RemoteAddr(), "reason", reason)
		c.server.Kill(c.session.ID())
	})
}

// hold takes the socket for the connection's goroutine. It blocks while pushes are being written.
func (q *pushQueue) hold() {
	q.mu.Lock()
	for q.held = true; q.writing; {
		q.idle.Wait()
	}
	q.mu.Unlock()
}

// release gives the socket back, once all replies are flushed.
func (q *pushQueue) release() {
	q.mu.Lock()
	q.held = false
	q.startWriter()
	q.mu.Unlock()
}

// close drops the queue and waits for its goroutine. The socket must be closed.
func (q *pushQueue) close() {
	q.hold()
	q.mu.Lock()
	defer q.mu.Unlock()
	q.closed, q.items = true, nil
}

func (q *pushQueue) isClosed() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.closed
}

// drain appends the waiting pushes to w. The caller has the socket, and w is between two replies.
func (q *pushQueue) drain(w *Writer) {
	if !q.some.Load() {
		return
	}
	q.mu.Lock()
	items := q.items
	q.items = nil
	q.some.Store(false)
	q.mu.Unlock()
	size := 0
	for _, p := range items {
		p.write(w)
		size += p.size
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.bytes -= size
}

func (q *pushQueue) startWriter() {
	if len(q.items) > 0 && !q.held && !q.writing {
		q.writing = true
		go q.write()
	}
}

// write runs until the queue is empty or the connection's goroutine wants the socket. It has a Writer of
// its own, because that goroutine measures and trims the session's while it waits for commands.
func (q *pushQueue) write() {
	w := NewWriter(connWriter{q.conn})
	w.SetProto(q.conn.session.Client().Proto)
	for more := true; more; {
		q.drain(w)
		err := w.Flush()
		q.mu.Lock()
		if err != nil && !q.closed {
			q.closed, q.items = true, nil
			q.conn.server.running.Go(func() { q.conn.server.Kill(q.conn.session.ID()) })
		}
		if more = len(q.items) > 0 && !q.held; !more {
			q.writing = false
			q.idle.Signal()
		}
		q.mu.Unlock()
	}
}
