package resp

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// Session is the handler's view of one connection. Except for ID and Client, its methods must be
// called from the goroutine that serves the connection.
type Session struct {
	// Out receives the replies.
	Out *Writer
	// Queue holds the commands since MULTI. It is nil outside a transaction.
	Queue *Queue
	// State is for the handler's use. The server ignores it.
	State any

	// watch implements Waiting: it detects that the client has disconnected.
	watch         func(context.Context) (context.Context, func())
	afterWait     func() // called when such a wait has ended; may be nil
	pushes        *pushQueue
	limits        Limits
	authenticated bool
	closing       bool
	net           net.Conn // only for tcp.HangupOf; nil in a forwarded script
	partial       bool     // the start of another command has come with the batch

	// droppable says that commands are running which may be ended if the client has given up. Other goroutines read it.
	droppable atomic.Bool

	mu     sync.Mutex // guards writes to client, and reads by other goroutines
	client Client
}

// Client is a copy of the session details that other connections may see: the columns of CLIENT
// LIST.
type Client struct {
	ID      uint64 // unique in a server's life, from 1
	Remote  net.Addr
	Local   net.Addr
	Since   time.Time
	User    string // empty until authenticated
	Name    string // CLIENT SETNAME
	LibName string // CLIENT SETINFO
	LibVer  string
	DB      int
	Proto   int // 2 or 3

	topics     topicCounts
	tracking   trackingSummary
	command    *Spec // the running or latest command; nil if it was unknown
	monitoring bool
}

// trackingSummary is what CLIENT LIST shows of client tracking.
type trackingSummary struct {
	on, broadcast bool
	redirect      int64
}

func (c *Client) subscribed() bool { return c.topics != topicCounts{} }

func newSession(id uint64, c net.Conn, out *Writer, limits Limits, now time.Time) *Session {
	return &Session{
		Out:    out,
		net:    c,
		limits: limits,
		client: Client{ID: id, Remote: c.RemoteAddr(), Local: c.LocalAddr(), Since: now, Proto: 2},
	}
}

// ID returns the connection's number. Safe for any goroutine.
func (s *Session) ID() uint64 { return s.client.ID }

// Client returns a copy of the client's description. Safe for any goroutine.
func (s *Session) Client() Client {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.client
}

// Describe lets change update the client's Name, LibName and LibVer. Changes to other fields are
// ignored.
func (s *Session) Describe(change func(*Client)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := s.client
	change(&c)
	s.client.Name, s.client.LibName, s.client.LibVer = c.Name, c.LibName, c.LibVer
}

// update changes any of the client's details.
func (s *Session) update(change func(*Client)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change(&s.client)
}

// setCommand publishes the command that CLIENT LIST shows.
func (s *Session) setCommand(spec *Spec) {
	if s.client.command != spec {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.client.command = spec
	}
}

// DB returns the selected database.
func (s *Session) DB() int { return s.client.DB }

// Select changes the database.
func (s *Session) Select(db int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.client.DB = db
}

// SetProto sets the protocol version, 2 or 3, for subsequent replies.
func (s *Session) SetProto(version int) {
	s.Out.SetProto(version)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.client.Proto = version
}

// Authenticated reports whether the client has authenticated or does not need to.
func (s *Session) Authenticated() bool { return s.authenticated }

// User returns the authenticated user; empty if none.
func (s *Session) User() string { return s.client.User }

// Authenticate marks the session as authenticated for user. The normal limits apply from the next
// command on, and the authentication deadline is lifted.
func (s *Session) Authenticate(user string) {
	s.authenticated = true
	s.setUser(user)
}

// Deauthenticate undoes Authenticate. The pre-authentication limits apply again from the next batch
// on, and the authentication deadline restarts.
func (s *Session) Deauthenticate() {
	s.authenticated = false
	s.setUser("")
}

func (s *Session) setUser(user string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.client.User = user
}

// Close ends the connection after the replies so far have been written. A handler that calls it
// must skip the rest of its batch.
func (s *Session) Close() { s.closing = true }

// Waiting returns a context for a blocking command, which is canceled when the client disconnects
// or the server drains. You must call the returned function when the wait ends, and must not use
// the session until then. The replies so far are written first.
func (s *Session) Waiting(ctx context.Context) (context.Context, func()) { return s.watch(ctx) }

// Closing reports whether Close was called.
func (s *Session) Closing() bool { return s.closing }

// Multi starts a transaction.
func (s *Session) Multi() {
	s.Queue = &Queue{maxCommands: s.limits.Queue, maxBytes: s.limits.QueueBytes}
}

// Queue holds the commands between MULTI and EXEC. It owns copies of them.
type Queue struct {
	// Failed is set when a command could not be queued. EXEC must then abort.
	Failed bool

	commands              []Command
	bytes                 int
	maxCommands, maxBytes int
}

// Add queues a copy of c. If that would exceed Limits.Queue or Limits.QueueBytes, it sets Failed
// and returns false.
func (q *Queue) Add(c Command) bool {
	bytes := c.Size() + len(c.Args)*argOverhead
	if len(q.commands) == q.maxCommands || q.bytes+bytes > q.maxBytes {
		q.Failed = true
		return false
	}
	q.bytes += bytes
	q.commands = append(q.commands, c.Clone())
	return true
}

// argOverhead is the size of the slice header that each queued argument costs in addition to its
// bytes.
const argOverhead = 24

// Commands returns what was queued, in order. The slice belongs to the queue.
func (q *Queue) Commands() []Command { return q.commands }
