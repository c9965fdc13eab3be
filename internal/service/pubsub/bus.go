package pubsub

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"sync"

	"github.com/spacegrid/spacegrid/internal/network/access"
)

// Config connects a [Bus] to its member.
type Config struct {
	Env
	// Self is the member's name.
	Self string
	// Call sends a request to [Bus.AnswerMember] of another member.
	Call func(ctx context.Context, member string, request []byte) ([]byte, error)
	// CloseLinks releases the connections of Call. It may be called twice.
	CloseLinks func()
	// AwaitAlive returns at once if a member seems alive. Otherwise it blocks until that may have changed.
	AwaitAlive func(ctx context.Context, member string)
	// Refresh blocks until the member's control state is up to date.
	Refresh func(ctx context.Context) error
	// Admit fails while the member may not serve clients. It may block, and may be nil.
	Admit func(ctx context.Context) error
}

// Bus is pub/sub on one member. It is safe for concurrent use.
type Bus struct {
	cfg     Config
	table   table
	session uint64 // tells this process's batches from those of an earlier one with the same name

	ctx     context.Context //nolint:containedctx // of the links' goroutines; Close ends it
	cancel  context.CancelFunc
	running sync.WaitGroup

	mu        sync.Mutex // guards the links and the publications too; it is taken before table.mu
	links     map[string]*link
	heard     map[string]batchID // the last batch from each member
	published int
}

var _ Broker = (*Bus)(nil)

// New returns a Bus. It starts no goroutine.
func New(cfg Config) *Bus {
	b := &Bus{cfg: cfg, session: rand.Uint64(), links: map[string]*link{}, heard: map[string]batchID{}}
	b.ctx, b.cancel = context.WithCancel(context.Background())
	for kind := range b.table.topics {
		b.table.topics[kind] = map[string]*audience{}
	}
	return b
}

// Ready fails unless the Bus is open, its member may serve, and every member supports pub/sub.
func (b *Bus) Ready(ctx context.Context) error {
	if b.ctx.Err() != nil {
		return b.cfg.Closed
	}
	if b.cfg.Admit != nil {
		if err := b.cfg.Admit(ctx); err != nil {
			return err
		}
	}
	return b.cfg.Ready(ctx)
}

// EndSubscriptions ends all subscriptions, and refuses later ones, with an error that matches ErrMissed and cause.
func (b *Bus) EndSubscriptions(cause error) {
	b.table.endAll(fmt.Errorf("%w: %w", ErrMissed, cause), true)
}

// Check implements Broker.
func (b *Bus) Check(ctx context.Context, m *Message) error {
	if err := cmp.Or(m.validate(), access.From(ctx).Check(access.Need{Right: access.Publish, Name: m.To.Name})); err != nil {
		return err
	}
	if m.To == (Topic{Channel, SwitchMasterChannel}) {
		if err := access.From(ctx).Check(access.Need{Right: access.Operate}); err != nil {
			return err
		}
	}
	return b.Ready(ctx)
}

// Publish implements Broker.
func (b *Bus) Publish(ctx context.Context, m *Message) (int, error) {
	if err := b.Check(ctx, m); err != nil {
		return 0, err
	}
	return b.Send(m).Wait(ctx)
}

// Send starts to publish a message that has passed Check. It does not block, and messages arrive in the
// order of the calls.
func (b *Bus) Send(m *Message) *Publication {
	members := b.cfg.Members()
	b.mu.Lock()
	defer b.mu.Unlock()
	b.published++
	p := &Publication{bus: b, message: m, receivers: b.table.deliver(m)}
	for _, name := range members {
		if b.linkTo(name).enqueue(p) {
			p.pending++
		}
	}
	if p.pending > 0 {
		p.done = make(chan struct{})
	}
	return p
}

// SendLocal delivers a message to the subscribers on this member only.
func (b *Bus) SendLocal(m *Message) { b.table.deliver(m) }

// Publication is a message on its way to the other members.
type Publication struct {
	bus       *Bus
	message   *Message
	receivers int
	pending   int           // links that have it queued or in flight
	done      chan struct{} // closed when pending is 0; nil if it never was more
}

// Wait blocks until every member has the message or is skipped, and returns the number of subscriptions
// that got it. If ctx ends first, the message is still delivered.
func (p *Publication) Wait(ctx context.Context) (int, error) {
	if p.done == nil {
		return p.receivers, nil
	}
	select {
	case <-p.done:
		return p.receivers, nil
	case <-ctx.Done():
	case <-p.bus.ctx.Done():
	}
	return 0, fmt.Errorf("%w: not every member has confirmed the message", p.bus.cfg.Indeterminate)
}

// settle records the outcome on one link. The caller holds the Bus's mu.
func (p *Publication) settle(receivers int) {
	p.receivers += receivers
	if p.pending--; p.pending == 0 {
		close(p.done)
	}
}

// Subscribe implements Broker.
func (b *Bus) Subscribe(ctx context.Context, topics []Topic) (*Inbox, error) {
	for _, t := range topics {
		if err := access.From(ctx).Check(t.Need()); err != nil { // unlike Add, it audits a refusal
			return nil, err
		}
	}
	if err := b.Ready(ctx); err != nil {
		return nil, err
	}
	in := newInbox(&b.cfg.Env)
	s := b.NewSubscriber(ctx, in)
	in.unsubscribe = sync.OnceFunc(s.Close)
	if _, err := s.Add(topics); err != nil {
		in.Close()
		return nil, err
	}
	return in, nil
}

// Stats returns the member's counters.
func (b *Bus) Stats() Stats {
	b.mu.Lock()
	defer b.mu.Unlock()
	t := &b.table
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.stats
	s.Published, s.Channels, s.Patterns, s.Shards = b.published, len(t.topics[Channel]), len(t.topics[Pattern]), len(t.topics[Shard])
	return s
}

// Close implements Broker.
func (b *Bus) Close() {
	b.mu.Lock()
	b.cancel() // under the lock, so that no link starts afterwards
	b.mu.Unlock()
	b.table.endAll(b.cfg.Closed, true)
	b.running.Wait()
	b.cfg.CloseLinks()
}
