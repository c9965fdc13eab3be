package pubsub

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/network/wire"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

const (
	// maxStreams limits the subscriptions of a Client. Each takes one of the 1,024 requests that a
	// connection has in flight, and the handle's other requests need the rest.
	maxStreams = 256
	// clientTimeout limits a request whose context has no deadline.
	clientTimeout = 10 * time.Second
)

// Remote is [Bus.Call] and [Bus.Stream] of a member, over a connection.
type Remote interface {
	Call(ctx context.Context, request []byte) ([]byte, error)
	Stream(ctx context.Context, request []byte, each func([]byte) error) error
}

// Client is pub/sub for a process without a member. It stays with one member until a request to it
// fails. It is safe for concurrent use.
type Client struct {
	env     Env
	connect func(ctx context.Context, member string) (Remote, error)
	current atomic.Uint32 // the member in use, modulo their number

	ctx     context.Context //nolint:containedctx // of the streams; Close ends it
	cancel  context.CancelFunc
	running sync.WaitGroup

	mu      sync.Mutex
	streams int
}

var _ Broker = (*Client)(nil)

// NewClient returns a Client that reaches members through connect.
func NewClient(env Env, connect func(ctx context.Context, member string) (Remote, error)) *Client {
	c := &Client{env: env, connect: connect}
	c.current.Store(rand.Uint32())
	c.ctx, c.cancel = context.WithCancel(context.Background())
	return c
}

// Check implements Broker. Only the member knows the user's rights: see Authorize.
func (c *Client) Check(ctx context.Context, m *Message) error {
	if err := m.validate(); err != nil {
		return err
	}
	return c.env.Ready(ctx)
}

// Authorize asks a member whether the user may publish to a channel, and publishes nothing. It needs
// space.LevelStrict.
func (c *Client) Authorize(ctx context.Context, to Topic) error {
	return c.anyMember(ctx, func(ctx context.Context, r Remote) error {
		_, err := r.Call(ctx, wire.AppendBool(appendMessage(nil, &Message{To: to}), true))
		if errors.Is(err, c.env.Indeterminate) {
			return c.env.Unavailable // the question has no effect
		}
		return err
	})
}

// Publish implements Broker. A message that may have arrived is not sent again.
func (c *Client) Publish(ctx context.Context, m *Message) (receivers int, err error) {
	if err := c.Check(ctx, m); err != nil {
		return 0, err
	}
	err = c.anyMember(ctx, func(ctx context.Context, r Remote) error {
		answer, err := r.Call(ctx, appendMessage(nil, m))
		receivers = parseCount(wire.NewParser(answer))
		return err
	})
	return receivers, err
}

// anyMember tries the members in turn for as long as the request has had no effect.
func (c *Client) anyMember(ctx context.Context, try func(context.Context, Remote) error) error {
	if _, ok := ctx.Deadline(); !ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, clientTimeout)
		defer cancel()
	}
	for wait := backoff.Min; c.ctx.Err() == nil; wait = backoff.Next(wait) {
		members, at := c.env.Members(), c.current.Load()
		if len(members) == 0 {
			return c.env.Unavailable
		}
		r, err := c.connect(ctx, members[at%uint32(len(members))])
		if err == nil {
			err = try(ctx, r)
		}
		unavailable := errors.Is(err, c.env.Unavailable) && !errors.Is(err, c.env.Closed)
		if unavailable || errors.Is(err, c.env.Indeterminate) {
			c.current.CompareAndSwap(at, at+1)
		}
		if !unavailable || !backoff.Pause(ctx, wait) {
			return err
		}
	}
	return c.env.Closed
}

// Subscribe implements Broker. The subscription ends with ErrMissed if its member is lost.
func (c *Client) Subscribe(ctx context.Context, topics []Topic) (in *Inbox, err error) {
	if err := errors.Join(validateTopics(topics), c.env.Ready(ctx)); err != nil {
		return nil, err
	}
	request := appendTopics(nil, topics)
	err = c.anyMember(ctx, func(ctx context.Context, r Remote) (err error) {
		if in, err = c.open(ctx, r, request); errors.Is(err, c.env.Indeterminate) || err != nil && ctx.Err() != nil {
			return fmt.Errorf("%w: %s", c.env.Unavailable, err.Error()) // the member drops a broken stream
		}
		return err
	})
	return in, err
}

// open starts a stream, and waits for its confirmation.
func (c *Client) open(ctx context.Context, r Remote, request []byte) (*Inbox, error) {
	streaming, stop := context.WithCancel(c.ctx)
	in, confirmed, ended := newInbox(&c.env), make(chan struct{}), make(chan struct{})
	in.unsubscribe = func() {
		stop()
		<-ended
	}
	var failed error
	err := c.spawn(func() {
		defer close(ended)
		defer stop()
		confirm := sync.OnceFunc(func() { close(confirmed) })
		failed = r.Stream(streaming, request, func(item []byte) error {
			confirm()
			return in.receiveItem(item)
		})
		in.End(c.streamError(streaming, failed))
	})
	if err != nil {
		stop()
		return nil, err
	}
	select {
	case <-confirmed:
		return in, nil
	case <-ended:
		return nil, failed
	case <-ctx.Done():
		in.Close()
		return nil, context.Cause(ctx)
	}
}

// spawn runs the goroutine of a stream.
func (c *Client) spawn(stream func()) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.ctx.Err() != nil:
		return c.env.Closed
	case c.streams >= maxStreams:
		return tooLarge(fmt.Sprintf("a dialled handle has at most %d subscriptions", maxStreams), "give one subscription several channels")
	}
	c.streams++
	c.running.Go(func() {
		stream()
		c.mu.Lock()
		defer c.mu.Unlock()
		c.streams--
	})
	return nil
}

// streamError returns what the reader of a stream is told about its end.
func (c *Client) streamError(streaming context.Context, err error) error {
	switch {
	case streaming.Err() != nil:
		return c.env.Closed
	case access.Refused(err), errors.Is(err, ErrMissed):
		return err
	case errors.Is(err, c.env.Indeterminate), errors.Is(err, c.env.Unavailable):
		return fmt.Errorf("%w: the connection to its member was lost", ErrMissed)
	}
	return fmt.Errorf("%w: %s", ErrMissed, err.Error())
}

// receiveItem queues the messages of one item of a stream.
func (in *Inbox) receiveItem(item []byte) error {
	p := wire.NewParser(item)
	for p.Len() > 0 {
		m, via := parseMessage(p), parseTopic(p)
		if p.Err() == nil && !in.Receive(m, via) {
			return ErrSlow
		}
	}
	return p.End()
}

// Close implements Broker.
func (c *Client) Close() {
	c.mu.Lock()
	c.cancel()
	c.mu.Unlock()
	c.running.Wait()
}
