package pubsub

import (
	"context"
	"encoding/binary"
	"errors"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/internal/network/wire"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

const (
	// relayTimeout is how long a member may take to answer before it is skipped. The pings on other
	// connections have the same timeout.
	relayTimeout = time.Second
	// batchBytes is the size at which a batch is cut, so that it is sent well within relayTimeout.
	batchBytes = 1 << 20
	// maxLinkBytes limits the messages that wait for one member. Further ones count as missed.
	maxLinkBytes = 64 << 20
	// maxMissed limits the channels that a link remembers as missed. Beyond it, all count as missed.
	maxMissed = 4096
)

var errStaleBatch = errors.New("pubsub: a later batch has overtaken this one")

// link relays messages to one member in batches, like group commit: one batch is in flight, and messages
// that arrive meanwhile form the next. Its goroutine runs only while there is something to send.
//
// When a batch fails, the link is down: messages are dropped at once, and their channels are remembered.
// The link then retries with empty batches that list those channels, until one is answered. The Bus's
// mu guards all fields.
type link struct {
	bus    *Bus
	member string

	queue   []*Publication
	bytes   int
	missed  missedSet
	seq     uint64 // of the last batch
	down    bool
	running bool
}

// missedSet has, for each channel, the number of the last batch that should have carried one of its
// messages. A member that has seen that batch got the message after all, or has already been told.
type missedSet struct {
	channels map[Topic]uint64
	all      uint64 // the same for all channels; 0 if there is none
}

func (s *missedSet) add(to Topic, seq uint64) {
	if s.channels == nil {
		s.channels = map[Topic]uint64{}
	}
	if _, known := s.channels[to]; !known && len(s.channels) >= maxMissed {
		s.all = max(s.all, seq)
		return
	}
	s.channels[to] = max(s.channels[to], seq)
}

// batchID orders the batches of one process.
type batchID struct{ session, seq uint64 }

// batch is one request of a link.
type batch struct {
	from     string
	id       batchID
	missed   missedSet
	messages []*Message
}

// linkTo returns the link to a member. The caller holds mu.
func (b *Bus) linkTo(member string) *link {
	l := b.links[member]
	if l == nil {
		l = &link{bus: b, member: member}
		b.links[member] = l
	}
	return l
}

// enqueue reports whether the link will send p and settle it.
func (l *link) enqueue(p *Publication) bool {
	defer l.start()
	if l.down || l.bytes+p.message.Size() > maxLinkBytes {
		l.missed.add(p.message.To, l.seq+1)
		return false
	}
	l.queue, l.bytes = append(l.queue, p), l.bytes+p.message.Size()
	return true
}

func (l *link) start() {
	if !l.running && l.bus.ctx.Err() == nil {
		l.running = true
		l.bus.running.Go(l.run)
	}
}

func (l *link) run() {
	for wait := backoff.Min; ; {
		next, sent := l.take()
		if next == nil {
			return
		}
		counts, err := l.send(next)
		if l.finish(next, sent, counts, err); err == nil {
			wait = backoff.Min
			continue
		}
		if !l.awaitRetry(wait) {
			return
		}
		wait = backoff.Next(wait)
	}
}

// take returns the next batch and its publications. If there is nothing to send, it returns nil and
// the goroutine must end.
func (l *link) take() (*batch, []*Publication) {
	b := l.bus
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(l.queue) == 0 && l.missed.channels == nil && !l.down {
		l.queue, l.running = nil, false
		return nil, nil
	}
	l.seq++
	next := &batch{from: b.cfg.Self, id: batchID{b.session, l.seq}, missed: l.missed}
	n, size := 0, 0
	for ; n < len(l.queue) && size < batchBytes; n++ {
		next.messages = append(next.messages, l.queue[n].message)
		size += l.queue[n].message.Size()
	}
	sent := l.queue[:n:n]
	l.queue, l.bytes, l.missed = l.queue[n:], l.bytes-size, missedSet{}
	return next, sent
}

// send returns the number of receivers of each message.
func (l *link) send(next *batch) ([]int, error) {
	ctx, cancel := context.WithTimeout(l.bus.ctx, relayTimeout)
	defer cancel()
	answer, err := l.bus.cfg.Call(ctx, l.member, next.append([]byte{opRelay}))
	if err != nil {
		return nil, err
	}
	p, counts := wire.NewParser(answer), make([]int, len(next.messages))
	for i := range counts {
		counts[i] = parseCount(p)
	}
	return counts, p.End()
}

// finish settles the publications of a batch. If it has failed, so have those in the queue.
func (l *link) finish(done *batch, sent []*Publication, counts []int, err error) {
	l.bus.mu.Lock()
	defer l.bus.mu.Unlock()
	defer clear(sent) // the queue shares its array
	if l.down = err != nil; !l.down {
		for i, p := range sent {
			p.settle(counts[i])
		}
		return
	}
	if l.bus.ctx.Err() != nil {
		return // nobody will be told of the loss, so the publishers must not see a success
	}
	for to, seq := range done.missed.channels {
		l.missed.add(to, seq)
	}
	l.missed.all = max(l.missed.all, done.missed.all)
	l.drop(sent, done.id.seq)
	l.drop(l.queue, l.seq+1)
	l.queue, l.bytes = nil, 0
}

func (l *link) drop(lost []*Publication, seq uint64) {
	for _, p := range lost {
		l.missed.add(p.message.To, seq)
		p.settle(0)
	}
}

// awaitRetry blocks until a link that is down should try again. It returns false if the Bus is closed or
// the member has left the cluster.
func (l *link) awaitRetry(wait time.Duration) bool {
	b := l.bus
	if !backoff.Pause(b.ctx, wait) {
		return false
	}
	if b.cfg.AwaitAlive(b.ctx, l.member); slices.Contains(b.cfg.Members(), l.member) {
		return b.ctx.Err() == nil
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.links, l.member)
	return false
}

// receive delivers another member's batch, after ending the subscribers who missed earlier messages. A
// batch that timed out may still arrive after its successor. It is refused, to keep the order.
func (b *Bus) receive(in *batch) (answer []byte, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	var seen uint64
	if last := b.heard[in.from]; last.session == in.id.session {
		seen = last.seq
	}
	if in.id.seq <= seen {
		return nil, errStaleBatch
	}
	b.heard[in.from] = in.id
	if in.missed.all > seen {
		b.table.endAll(errSkipped, false)
	}
	for to, seq := range in.missed.channels {
		if seq > seen {
			b.table.interrupt(to)
		}
	}
	for _, m := range in.messages {
		answer = binary.AppendUvarint(answer, uint64(b.table.deliver(m)))
	}
	return answer, nil
}
