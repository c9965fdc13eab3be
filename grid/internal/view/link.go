package view

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/pending"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

// A link exchanges pending writes between two processes. It opens with both version vectors. Each end
// then sends what the other lacks, and after that every new write, without waiting to fill a batch.
// The end that opened it receives a stream, and sends with one call at a time.
//
// A client links to its member. A member links to its parent in a tree over the members that gossip
// considers alive.

const (
	// maxLinkPause is the longest pause before a failed link is opened again.
	maxLinkPause = time.Second
	// antiEntropyAfter is how long a write may be pending before its member suspects the tree, and
	// how often it then links to another member at random. Such a link lasts for antiEntropyTime.
	antiEntropyAfter = 200 * time.Millisecond
	antiEntropyTime  = 2 * time.Second
)

// linkToMember keeps a client's link open.
func (e *eventual) linkToMember() {
	e.keepOpen(func() error { return e.v.uplink.with(e.v.ctx, e.link) })
}

// keepOpen calls open again whenever it returns, until the view ends.
func (e *eventual) keepOpen(open func() error) {
	for wait := backoff.Min; ; wait = min(2*wait, maxLinkPause) {
		began := time.Now()
		err := open()
		if time.Since(began) > maxLinkPause {
			wait = backoff.Min
		}
		if !e.v.retryable(err) || !backoff.Pause(e.v.ctx, wait) {
			return
		}
	}
}

// linkToParent keeps a member's link in the tree open.
func (e *eventual) linkToParent() {
	m := e.v.set.cfg.Member
	parentOf := func() string { return pending.Parent(m.Name(), m.Alive()) }
	e.keepOpen(func() error {
		ctx, cancel := context.WithCancel(e.v.ctx)
		var watching sync.WaitGroup
		defer watching.Wait()
		defer cancel()
		parent := parentOf()
		watching.Go(func() {
			defer cancel()
			for {
				state, gossip := m.Changed()
				if parentOf() != parent {
					return
				}
				select {
				case <-state:
				case <-gossip:
				case <-ctx.Done():
					return
				}
			}
		})
		if parent == "" {
			<-ctx.Done()
			return nil
		}
		return e.linkTo(ctx, parent)
	})
}

// antiEntropy links to random members while writes stay pending. That bridges a frozen parent, and
// members whose lists of living members differ.
func (e *eventual) antiEntropy() {
	m := e.v.set.cfg.Member
	var linked sync.Map // of member names
	var wg sync.WaitGroup
	defer wg.Wait()
	for e.awaitPending() && backoff.Pause(e.v.ctx, antiEntropyAfter) {
		if e.oldestAge() < antiEntropyAfter {
			continue
		}
		// After a long split, gossip takes many seconds to find the other side again.
		others := append(shuffled(m.Alive()), shuffled(e.v.set.cfg.Cluster.Members())...)
		i := slices.IndexFunc(others, func(name string) bool {
			_, busy := linked.Load(name)
			return !busy && name != m.Name()
		})
		if i < 0 {
			continue
		}
		linked.Store(others[i], true)
		wg.Go(func() {
			defer linked.Delete(others[i])
			ctx, cancel := context.WithTimeout(e.v.ctx, antiEntropyTime)
			defer cancel()
			_ = e.linkTo(ctx, others[i]) // the next round tries another member
		})
	}
}

// awaitPending blocks until there is a pending write. It returns false if the view ends first.
func (e *eventual) awaitPending() bool {
	for e.v.ctx.Err() == nil {
		if e.pendingBytes.Load() > 0 {
			return true
		}
		if added := e.added.Changed(); e.pendingBytes.Load() == 0 {
			select {
			case <-added:
			case <-e.v.ctx.Done():
			}
		}
	}
	return false
}

func (e *eventual) oldestAge() time.Duration {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.log.Age(e.v.set.clock.now())
}

func (e *eventual) linkTo(ctx context.Context, member string) error {
	conn, err := e.v.set.cfg.Cluster.Connect(ctx, member, e.v.def.ID)
	if err != nil {
		return err
	}
	return e.link(ctx, conn)
}

// link runs the opening end of a link until either direction fails.
func (e *eventual) link(ctx context.Context, conn Conn) error {
	ctx, cancel := context.WithCancelCause(ctx)
	var sending sync.WaitGroup
	id, opened := pending.LinkID(rand.Uint64()|1), false
	err := conn.Stream(ctx, appendLink(e.v.def.ID, id, e.vector()), func(message []byte) error {
		if opened {
			return e.accept(ctx, message, id)
		}
		opened = true
		has, denied, err := parseLinked(message)
		if err != nil {
			return err
		}
		if e.setDenied(denied); denied == "" {
			sending.Go(func() { cancel(e.push(ctx, conn, &pending.Cursor{Link: id, Has: has})) })
		}
		return nil
	})
	cancel(err)
	sending.Wait()
	return context.Cause(ctx)
}

// setDenied records why the member will not take this client's writes, or "" if it will.
func (e *eventual) setDenied(reason string) {
	var denied *error
	if reason != "" {
		denied = new(error(&access.Error{Kind: access.ErrDenied, Reason: reason}))
	}
	e.denied.Store(denied)
	e.linked.Store(true)
	e.v.advanced.Notify()
}

// push sends the log with one call at a time.
func (e *eventual) push(ctx context.Context, conn Conn, c *pending.Cursor) error {
	err := e.send(ctx, c, appendPush(e.v.def.ID, c.Link), func(request []byte) error {
		_, err := conn.Call(ctx, request)
		if err == nil {
			e.noteCopied(c)
		}
		return err
	})
	if errors.Is(err, access.ErrDenied) {
		return errRightsChanged // the right to read may still hold
	}
	return err
}

// errRightsChanged ends a link whose next opening will find other rights.
var errRightsChanged = errors.New("view: the user's right to write has changed")

// send passes the log to out in batches, each behind a header, until ctx ends or out fails.
func (e *eventual) send(ctx context.Context, c *pending.Cursor, header []byte, out func([]byte) error) error {
	message := header
	for ctx.Err() == nil {
		added := e.added.Changed()
		e.mu.Lock()
		message = e.log.Send(message[:len(header)], c, messageBytes)
		e.mu.Unlock()
		if len(message) > len(header) {
			if err := out(message); err != nil {
				return err
			}
			continue
		}
		select {
		case <-added:
		case <-ctx.Done():
		}
	}
	return context.Cause(ctx)
}

// accept adds a batch from a link, once there is room for it.
func (e *eventual) accept(ctx context.Context, batch []byte, link pending.LinkID) error {
	if err := e.awaitRoom(ctx, 2*MaxPendingBytes); err != nil {
		return err
	}
	return e.receive(batch, link)
}

func (e *eventual) vector() pending.Vector {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.log.Vector()
}
