package pubsub

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/glob"
	"github.com/spacegrid/spacegrid/internal/network/wire"
)

// maxCensusBytes limits the names that one member lists.
const maxCensusBytes = 16 << 20

// Subscribers returns the number of subscribers of each topic on all members. Topics without any are
// left out.
func (b *Bus) Subscribers(ctx context.Context, topics []Topic) (map[string]int, error) {
	return b.census(ctx, opSubscribers, topics)
}

// List is Subscribers for all topics of one kind whose names match a pattern.
func (b *Bus) List(ctx context.Context, kind Kind, pattern string) (map[string]int, error) {
	return b.census(ctx, opList, []Topic{{kind, pattern}})
}

// Receivers returns the number that Publish would return for a channel.
func (b *Bus) Receivers(ctx context.Context, to Topic) (int, error) {
	counts, err := b.census(ctx, opReceivers, []Topic{to})
	return counts[to.Name], err
}

// Refresh makes every member that answers bring its control state up to date.
func (b *Bus) Refresh(ctx context.Context) error {
	_, err := b.askAll(ctx, []byte{opRefresh})
	return err
}

// census adds up the counts of all members.
func (b *Bus) census(ctx context.Context, op byte, topics []Topic) (map[string]int, error) {
	if err := errors.Join(validateTopics(topics), b.Ready(ctx)); err != nil {
		return nil, err
	}
	answers, err := b.askAll(ctx, appendTopics([]byte{op}, topics))
	if err != nil {
		return nil, err
	}
	sums := map[string]int{}
	for _, answer := range answers {
		p := wire.NewParser(answer)
		for p.Len() > 0 {
			name := p.String(MaxNameBytes)
			sums[name] += parseCount(p)
		}
		if err := p.End(); err != nil {
			return nil, fmt.Errorf("pubsub: a member's counts: %w", err)
		}
	}
	return sums, nil
}

// askAll sends a request to all members at once, this one included. A member that does not answer is
// left out, and its link goes down so that it delays no further request.
func (b *Bus) askAll(ctx context.Context, request []byte) ([][]byte, error) {
	links := b.liveLinks()
	answers, errs := make([][]byte, len(links)+1), make([]error, len(links)+1)
	var asking sync.WaitGroup
	for i, l := range links {
		asking.Go(func() { answers[i], errs[i] = l.ask(ctx, request) })
	}
	answers[len(links)], errs[len(links)] = b.AnswerMember(ctx, request)
	asking.Wait()
	return answers, errors.Join(errs...)
}

func (b *Bus) liveLinks() (links []*link) {
	members := b.cfg.Members()
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, name := range members {
		if l := b.linkTo(name); !l.down {
			links = append(links, l)
		}
	}
	return links
}

func (l *link) ask(ctx context.Context, request []byte) ([]byte, error) {
	bounded, cancel := context.WithTimeout(ctx, relayTimeout)
	defer cancel()
	answer, err := l.bus.cfg.Call(bounded, l.member, request)
	if _, refused := errors.AsType[*space.Error](err); err == nil || refused || ctx.Err() != nil {
		return answer, err
	}
	l.bus.mu.Lock()
	defer l.bus.mu.Unlock()
	l.down = true
	l.start()
	return nil, nil
}

// count answers a census with pairs of a name and its count on this member.
func (t *table) count(op byte, topics []Topic) ([]byte, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	counts := map[string]int{}
	for _, topic := range topics {
		switch op {
		case opSubscribers:
			if a := t.topics[topic.Kind][topic.Name]; a != nil {
				counts[topic.Name] = len(a.subscribers)
			}
		case opReceivers:
			t.each(topic, func(*Subscriber, Topic) { counts[topic.Name]++ })
		default:
			pattern := glob.Compile([]byte(topic.Name))
			for name, a := range t.topics[topic.Kind] {
				if pattern.Match([]byte(name)) {
					counts[name] = len(a.subscribers)
				}
			}
		}
	}
	return appendCounts(counts)
}
