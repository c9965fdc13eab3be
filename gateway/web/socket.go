package web

import (
	"crypto/rand"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/internal/access"
	"github.com/spacegrid/spacegrid/internal/tcp"
)

// maxControl bounds the answers that wait for a client which asks but does not read.
const maxControl = 256

// socket is one WebSocket connection. It has a reader, a writer and its subscriptions, and each
// of them has a goroutine only while there is something to do: the poller resumes the reader, the
// crew runs the writer, and a broadcast does the work of a subscription that listens to it.
//
// It ends in this order. The writer ends, when it has said goodbye or cannot, and stops the
// subscriptions. The reader, which may have asked for that, then closes the connection.
type socket struct {
	server  *Server
	nc      net.Conn
	session string
	remote  string
	since   time.Time
	who     *access.Who // from hello on; nil: the grid is open

	subs sync.WaitGroup // goroutines of subscriptions

	// in is the reader's.
	in struct {
		user, secret string // of the handshake, until hello
		helloDone    bool
		logOut       func()    // nil without a login
		idleDeadline time.Time // when the client has been so for too long
		limiter      rateLimiter
	}
	// out is the writer's.
	out struct {
		wakes atomic.Int64 // since the writer last had nothing to do; whoever counts the first starts it
		ping  time.Time    // when the next one is due
		timer *time.Timer  // wakes it for that, or for a subscription; nil at first
		ended sync.WaitGroup
	}

	mu struct {
		sync.Mutex
		client    string
		control   [][]byte // answers, in order
		pong      []byte   // payload of the last ping that was not answered yet
		pinged    bool
		abandoned bool     // nothing is to be written but a goodbye
		parked    tcp.Rest // the reader's last
		subs      map[uint32]*subscription
		closing   *closeError // what to say when all answers are written
		endBy     time.Time   // once the writer has ended: until when the reader waits for the client
	}
}

func newSocket(s *Server, nc net.Conn) *socket {
	c := &socket{server: s, nc: nc, since: time.Now(), session: strings.ToLower(rand.Text()[:16]), remote: nc.RemoteAddr().String()}
	c.in.idleDeadline, c.out.ping = c.since.Add(s.limits.Sockets.Hello), c.since.Add(jitter(s.limits.Sockets.Ping))
	c.out.ended.Add(1)
	c.mu.subs = map[uint32]*subscription{}
	return c
}

// finish has the writer say goodbye after the answers that wait, and end.
func (c *socket) finish(b *closeError) {
	c.mu.Lock()
	if c.mu.closing == nil {
		c.mu.closing = b
	}
	c.mu.Unlock()
	c.wakeWriter()
}

// abandon has the writer end, without a word unless finish has come before.
func (c *socket) abandon() {
	c.mu.Lock()
	c.mu.abandoned = true
	c.mu.Unlock()
	c.wakeWriter()
}

// isClosing reports whether the connection is being closed from this side.
func (c *socket) isClosing() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.mu.closing != nil || !c.mu.endBy.IsZero()
}

// hello logs the client in and welcomes it.
func (c *socket) hello(f clientFrame) error {
	if err := c.logIn(&f); err != nil {
		return err
	}
	c.in.helloDone = true
	c.mu.Lock()
	c.mu.client = f.Client
	c.mu.Unlock()
	l := &c.server.limits.Sockets
	return c.answer(mustJSON(welcomeFrame{
		T: "welcome", Session: c.session, Member: c.server.config.Self, PingS: l.Ping.Seconds(),
		Limits: welcomeLimits{l.FrameBytes, l.Subscriptions, l.QueueEvents, l.QueueBytes, l.Credit},
	}))
}

// answer queues a message that belongs to no subscription's stream. If too many wait, it ends the
// connection instead and returns the breach.
func (c *socket) answer(frame []byte) error {
	c.mu.Lock()
	full := len(c.mu.control) >= maxControl
	if !full {
		c.mu.control = append(c.mu.control, frame)
	}
	c.mu.Unlock()
	if full {
		b := closeErrorf(closeRate, "%d answers are waiting to be read", maxControl)
		c.finish(b)
		return b
	}
	c.wakeWriter()
	return nil
}

// handle carries out one message after the hello.
func (c *socket) handle(f clientFrame) error {
	switch f.T {
	case "hello":
		return closeErrorf(closeBadFrame, "a second hello")
	case "ping":
		return c.answer([]byte(`{"t":"pong"}`))
	case "watch":
		return c.watch(f)
	}
	c.mu.Lock()
	s := c.mu.subs[f.ID]
	if s != nil {
		switch f.T {
		case "credit":
			s.queue.credit += min(f.N, c.server.limits.Sockets.Credit-s.queue.credit)
			notify(s.room)
			c.wakeWriter()
		case "ack":
			s.acked = time.Now()
		case "unwatch":
			delete(c.mu.subs, f.ID)
			s.stop()
		}
	}
	c.mu.Unlock()
	if s == nil {
		// It may just have ended by itself, so this is no breach.
		return c.answer(newErrorFrame(f.ID, problem(codeNoSub, "")))
	}
	return nil
}

// watch starts a subscription.
func (c *socket) watch(f clientFrame) error {
	limits := &c.server.limits.Sockets
	from, err := f.options()
	if err != nil {
		return c.answer(newErrorFrame(f.ID, problemOf(err)))
	}
	s := &subscription{
		c: c, id: f.ID, space: f.Space, from: from,
		topic: topic{template: string(f.Template), where: f.Where, args: string(f.Args), before: f.Before, claims: f.Claims, batch: limits.Batch},
		queue: queue{id: f.ID, maxEvents: limits.QueueEvents, maxBytes: limits.QueueBytes, credit: min(f.Credit, limits.Credit)},
		moved: time.Now(),
	}
	if f.BatchMS != nil {
		s.topic.batch = time.Duration(*f.BatchMS) * time.Millisecond
	}
	c.mu.Lock()
	_, taken := c.mu.subs[f.ID]
	full := len(c.mu.subs) >= limits.Subscriptions
	if !taken && !full && c.mu.endBy.IsZero() {
		c.mu.subs[f.ID] = s
		s.start()
	}
	c.mu.Unlock()
	switch {
	case taken:
		return closeErrorf(closeDuplicate, "subscription %d exists", f.ID)
	case full:
		return c.answer(newErrorFrame(f.ID, problem(codeSubsLimit, "")))
	}
	return nil
}

// ended takes a subscription that has failed out and says why.
func (c *socket) ended(s *subscription, frame []byte) {
	c.mu.Lock()
	if c.mu.subs[s.id] == s {
		delete(c.mu.subs, s.id)
	}
	c.mu.Unlock()
	_ = c.answer(frame)
}
