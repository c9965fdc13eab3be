package live

import (
	"crypto/rand"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/network/tcp"
)

// maxControl limits the replies queued for a client that sends requests but does not read.
const maxControl = 256

// socket is one WebSocket connection. It has a reader, a writer and subscriptions, each of which
// uses a goroutine only while it has work. The poller resumes a parked reader, a workerPool runs
// the writer, and a broadcast does the work of the subscriptions that listen to it.
//
// Shutdown has two steps. First the writer ends, after sending the close frame or failing to, and
// stops the subscriptions. Then the reader, which may have requested the shutdown, closes the
// connection.
type socket struct {
	server  *Server
	nc      net.Conn
	session string
	remote  string
	since   time.Time
	who     *access.Who // set by hello; nil on an open grid
	page    *page       // nil on the HTTP port

	subs sync.WaitGroup // goroutines of subscriptions

	// in is owned by the reader.
	in struct {
		user, secret string // from the HTTP handshake; cleared by hello
		helloDone    bool
		watched      bool      // a page has had its watch
		logOut       func()    // nil without a login
		idleDeadline time.Time // when a silent client times out
		limiter      rateLimiter
	}
	// out is owned by the writer.
	out struct {
		wakes atomic.Int64 // wake-ups since the writer was last idle; the first schedules it
		ping  time.Time    // when the next one is due
		timer *time.Timer  // wakes the writer for a ping or a subscription; nil at first
		ended sync.WaitGroup
	}

	mu struct {
		sync.Mutex
		client    string
		control   [][]byte // queued replies, in order
		pong      []byte   // payload of the last ping that was not answered yet
		pinged    bool
		abandoned bool     // write nothing more except a close frame
		parked    tcp.Rest // the poller's handle from when the reader last parked
		subs      map[uint32]*subscription
		closing   *closeError // close frame to send after the queued replies
		endBy     time.Time   // set when the writer ends: the reader's final deadline
	}
}

func newSocket(s *Server, nc net.Conn) *socket {
	c := &socket{server: s, nc: nc, since: time.Now(), session: strings.ToLower(rand.Text()[:16]), remote: nc.RemoteAddr().String()}
	c.in.idleDeadline, c.out.ping = c.since.Add(s.limits.Hello), c.since.Add(jitter(s.limits.Ping))
	c.out.ended.Add(1)
	c.mu.subs = map[uint32]*subscription{}
	return c
}

// finish tells the writer to send the queued replies and then the close frame b, and to end.
func (c *socket) finish(b *closeError) {
	c.mu.Lock()
	if c.mu.closing == nil {
		c.mu.closing = b
	}
	c.mu.Unlock()
	c.wakeWriter()
}

// abandon tells the writer to end. It sends a close frame only if finish was called first.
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

// hello logs the client in and sends the welcome message.
func (c *socket) hello(f clientFrame) error {
	if err := c.logIn(&f); err != nil {
		return err
	}
	c.in.helloDone = true
	c.mu.Lock()
	c.mu.client = f.Client
	c.mu.Unlock()
	l := &c.server.limits
	return c.answer(mustJSON(welcomeFrame{
		T: "welcome", Session: c.session, Member: c.server.config.Self, PingS: l.Ping.Seconds(),
		Limits: welcomeLimits{l.FrameBytes, l.Subscriptions, l.QueueEvents, l.QueueBytes, l.Credit},
	}))
}

// answer queues a reply, which is a message outside any subscription's stream. If too many replies
// are queued, it closes the connection instead and returns the *closeError.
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

// handle dispatches a message that follows the hello.
func (c *socket) handle(f clientFrame) error {
	switch f.T {
	case "hello":
		return closeErrorf(closeBadFrame, "a second hello")
	case "ping":
		return c.answer([]byte(`{"t":"pong"}`))
	case "watch":
		return c.watch(f)
	case "subscribe":
		return c.subscribe(&f)
	case "publish":
		return c.publish(&f)
	}
	c.mu.Lock()
	s := c.mu.subs[f.ID]
	if s != nil {
		switch f.T {
		case "credit":
			s.queue.credit += min(f.N, c.server.limits.Credit-s.queue.credit)
			notify(s.room)
			c.wakeWriter()
		case "ack":
			s.acked = time.Now()
		case "unwatch", "unsubscribe":
			delete(c.mu.subs, f.ID)
			s.stop()
		}
	}
	c.mu.Unlock()
	if s == nil {
		// The subscription may have just ended by itself, so this is not a protocol violation.
		return c.answer(c.server.errorFrame(f.ID, ErrNoSubscription))
	}
	return nil
}

// watch starts a subscription.
func (c *socket) watch(f clientFrame) error {
	limits := &c.server.limits
	s := &subscription{
		c: c, id: f.ID, space: f.Space, from: f.options(),
		topic: topic{template: string(f.Template), where: f.Where, args: string(f.Args), before: f.Before, claims: f.Claims, elements: f.Elements, batch: limits.Batch},
		queue: queue{id: f.ID, maxEvents: limits.QueueEvents, maxBytes: limits.QueueBytes, credit: min(f.Credit, limits.Credit)},
		moved: time.Now(),
	}
	if f.BatchMS != nil {
		s.topic.batch = time.Duration(*f.BatchMS) * time.Millisecond
	}
	var err error
	if c.page != nil {
		err = c.page.restrict(s)
	} else {
		s.from.Template, s.from.Where, err = c.server.config.ParseFilter(f.Filter)
	}
	if err != nil {
		return c.answer(c.server.errorFrame(f.ID, err))
	}
	return c.add(s)
}

// add registers and starts a subscription.
func (c *socket) add(s *subscription) error {
	c.mu.Lock()
	_, taken := c.mu.subs[s.id]
	full := len(c.mu.subs) >= c.server.limits.Subscriptions
	if !taken && !full && c.mu.endBy.IsZero() {
		c.mu.subs[s.id] = s
		s.start()
	}
	c.mu.Unlock()
	switch {
	case taken:
		return closeErrorf(closeDuplicate, "subscription %d exists", s.id)
	case full:
		return c.answer(c.server.errorFrame(s.id, ErrTooManySubscriptions))
	}
	return nil
}

// ended removes a failed subscription and sends its error frame.
func (c *socket) ended(s *subscription, frame []byte) {
	c.mu.Lock()
	if c.mu.subs[s.id] == s {
		delete(c.mu.subs, s.id)
	}
	c.mu.Unlock()
	_ = c.answer(frame)
}
