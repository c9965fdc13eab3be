package view

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/sys/wake"
)

const (
	// askTimeout is how long a client waits for a member's answer to a probe.
	askTimeout = probeTimeout + probeTimeout/2
	// staleMember is the age of a member's answer beyond which the client looks for a better member.
	staleMember = 1500 * time.Millisecond
	// maxCandidates bounds the members that it asks then.
	maxCandidates = 4
)

// uplink is the member through which a client's view gets its probes answered and, if it is relayed,
// its changes and pending writes. The client stays with a member until that fails, or is behind
// another one. Only the goroutine of [View.probe] chooses.
type uplink struct {
	v       *View
	relayed bool
	changed wake.Notifier

	mu     sync.Mutex
	member string          // "": none yet
	ctx    context.Context // ends when the client leaves the member
	leave  context.CancelFunc
}

func newUplink(v *View, relayed bool) *uplink { return &uplink{v: v, relayed: relayed} }

// candidate is the answer of one member.
type candidate struct {
	member string
	progress
	err error
}

// ask probes the current member, and others if that is not good enough.
func (u *uplink) ask(flush bool) (progress, error) {
	u.mu.Lock()
	best := candidate{member: u.member, err: fmt.Errorf("%w: no member is known", u.v.set.cfg.Unavailable)}
	u.mu.Unlock()
	if best.member != "" {
		best = u.askMember(u.v.ctx, best.member, flush)
		if best.err == nil && best.age <= staleMember || !u.v.retryable(best.err) {
			return best.progress, best.err
		}
		if flush {
			// A member without a quorum cannot sync. It is still as good as the others on its side.
			best = u.askMember(u.v.ctx, best.member, false)
		}
	}
	if other := u.search(best.member); other.err == nil && (best.err != nil || other.age <= staleMember) {
		u.switchTo(other.member)
		best = other
	} else if best.member == "" || !u.v.retryable(other.err) {
		best = other
	}
	if flush && best.err == nil {
		best = u.askMember(u.v.ctx, best.member, true)
	}
	return best.progress, best.err
}

// search asks some other members at random, and returns the first that is current, or else the
// best. It staggers the questions, so that clients spread evenly instead of all choosing the nearest.
func (u *uplink) search(except string) candidate {
	ctx, cancel := context.WithCancel(u.v.ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	answers, asked := make(chan candidate, maxCandidates), 0
	for _, member := range shuffled(u.v.set.cfg.Cluster.Members()) {
		if member == except || asked == maxCandidates {
			continue
		}
		delay := time.NewTimer(time.Duration(asked) * probeEvery / 2)
		asked++
		wg.Go(func() {
			defer delay.Stop()
			select {
			case <-delay.C:
				answers <- u.askMember(ctx, member, false)
			case <-ctx.Done():
				answers <- candidate{err: ctx.Err()}
			}
		})
	}
	best := candidate{err: fmt.Errorf("%w: no other member is known", u.v.set.cfg.Unavailable)}
	for range asked {
		if c := <-answers; best.err != nil || c.err == nil && c.age < best.age {
			best = c
		}
		if best.err == nil && best.age <= staleMember || !u.v.retryable(best.err) {
			break
		}
	}
	return best
}

func shuffled(names []string) []string {
	picked := make([]string, len(names))
	for i, at := range rand.Perm(len(names)) {
		picked[i] = names[at]
	}
	return picked
}

// askMember probes one member, and sets the process clock by its answer.
func (u *uplink) askMember(ctx context.Context, member string, flush bool) candidate {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	v, c := u.v, candidate{member: member, progress: progress{age: math.MaxInt64}}
	conn, err := v.set.cfg.Cluster.Connect(ctx, member, v.def.ID)
	var answer []byte
	asked := v.set.clock.elapsed()
	if err == nil {
		answer, err = conn.Call(ctx, appendProbe(v.def.ID, u.relayed, flush))
	}
	var now space.Stamp
	if err == nil {
		c.progress, now, err = parseProgress(answer, len(v.parts))
	}
	if c.err = err; err == nil && u.relayed {
		v.set.clock.follow(now, asked)
	}
	return c
}

func (u *uplink) switchTo(member string) {
	u.mu.Lock()
	if u.leave != nil {
		u.leave()
	}
	u.member = member
	u.ctx, u.leave = context.WithCancel(u.v.ctx)
	u.mu.Unlock()
	u.changed.Notify()
}

// with calls use with a connection to the current member, and a context that ends when the client
// leaves that member.
func (u *uplink) with(ctx context.Context, use func(context.Context, Conn) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for {
		changed := u.changed.Changed()
		u.mu.Lock()
		member, staying := u.member, u.ctx
		u.mu.Unlock()
		if member != "" {
			stop := context.AfterFunc(staying, cancel)
			conn, err := u.v.set.cfg.Cluster.Connect(ctx, member, u.v.def.ID)
			if err == nil {
				err = use(ctx, conn)
			}
			stop()
			return err
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// follow streams the view from the current member's relay.
func (u *uplink) follow(ctx context.Context, from []space.Position, apply func(*Item) error) error {
	var it Item
	return u.with(ctx, func(ctx context.Context, conn Conn) error {
		return conn.Stream(ctx, appendRelay(u.v.def.ID, from), func(message []byte) (err error) {
			for len(message) > 0 && err == nil {
				if message, err = parseItem(message, &it); err == nil {
					err = apply(&it)
				}
			}
			return errors.Join(err, ctx.Err())
		})
	})
}
