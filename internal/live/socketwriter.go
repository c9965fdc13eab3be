package live

import (
	"bytes"
	"math/rand/v2"
	"time"

	"github.com/gobwas/ws"
)

// writeBudget is the approximate number of bytes that the writer collects for one network write.
const writeBudget = 256 << 10

// writeBatch is what one pass of the writer sends.
type writeBatch struct {
	frames  [][]byte
	pong    []byte
	pinged  bool // pong is to be sent, even if it is empty
	ping    bool
	closing *closeError
	last    bool      // the writer ends after it
	next    time.Time // when something becomes due
}

// wakeWriter schedules the writer, because there may be something to write. It does not block.
func (c *socket) wakeWriter() {
	if c.out.wakes.Add(1) == 1 {
		c.server.writers.add(c.write)
	}
}

// write sends what is queued, until nothing is due or the writer has ended.
func (c *socket) write() {
	for {
		wakes, room := c.out.wakes.Load(), getBuffer()
		out := c.collectBatch(room, time.Now())
		err := c.send(&out)
		if putBuffer(room); err != nil || out.last {
			c.endWriter() // wakes stays above zero, so the writer is never scheduled again
			return
		}
		if len(out.frames) > 0 {
			continue // there may be more than one pass takes
		}
		if c.out.timer == nil {
			c.out.timer = time.AfterFunc(time.Until(out.next), c.wakeWriter)
		} else {
			c.out.timer.Reset(time.Until(out.next))
		}
		if c.out.wakes.CompareAndSwap(wakes, 0) {
			return
		}
	}
}

// endWriter stops the subscriptions, and limits the reader's wait for the client's close frame to
// closeWait.
func (c *socket) endWriter() {
	defer c.out.ended.Done()
	if c.out.timer != nil {
		c.out.timer.Stop()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, s := range c.mu.subs {
		s.stop()
	}
	c.mu.endBy = time.Now().Add(closeWait)
	_ = c.nc.SetReadDeadline(c.mu.endBy)
	c.server.poller.Wake(c.mu.parked)
}

// jitter spreads pings of connections that were opened together.
func jitter(d time.Duration) time.Duration { return d*9/10 + rand.N(d/5+1) }

// collectBatch collects the queued replies and the messages that are due for each subscription.
// Random map iteration order keeps this fair among subscriptions. Messages are assembled in room.
func (c *socket) collectBatch(room *[]byte, now time.Time) writeBatch {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.abandoned && c.mu.closing == nil {
		return writeBatch{last: true}
	}
	if c.page != nil && c.mu.closing == nil && !now.Before(c.page.until) {
		c.mu.closing = closeErrorf(closeRenew, "the login has to be renewed")
	}
	out := writeBatch{frames: c.mu.control, pong: c.mu.pong, pinged: c.mu.pinged, closing: c.mu.closing, last: c.mu.closing != nil}
	c.mu.control, c.mu.pong, c.mu.pinged = nil, nil, false
	if out.last {
		return out
	}
	if out.ping = !now.Before(c.out.ping); out.ping {
		c.out.ping = now.Add(jitter(c.server.limits.Ping))
	}
	out.next = c.out.ping
	budget := writeBudget
	later := func(at time.Time) {
		if !at.IsZero() && at.Before(out.next) {
			out.next = at
		}
	}
	if c.page != nil {
		later(c.page.until)
	}
	for _, s := range c.mu.subs {
		at, ok := s.queue.due(s.topic.batch)
		switch {
		case !ok:
			s.tryListening()
			frame, next := s.mark(now)
			if frame != nil {
				out.frames = append(out.frames, frame)
			}
			later(next)
			continue
		case at.After(now):
			later(at)
			continue
		case budget <= 0:
			continue // the next pass follows at once
		}
		frames := s.queue.pop(room, budget, now)
		for _, f := range frames {
			budget -= len(f)
		}
		s.sent += uint64(len(frames))
		s.moved, s.open = now, true
		out.frames = append(out.frames, frames...)
		notify(s.room)
	}
	return out
}

// send writes a batch with a single Write. It blocks until the client accepts the data or the write
// deadline passes.
func (c *socket) send(out *writeBatch) error {
	room := getBuffer()
	defer putBuffer(room)
	if *room = out.appendTo(*room); len(*room) == 0 {
		return nil
	}
	if err := c.nc.SetWriteDeadline(time.Now().Add(c.server.limits.Write)); err != nil {
		return err
	}
	_, err := c.nc.Write(*room)
	return err
}

// appendTo appends the batch as WebSocket frames.
func (out *writeBatch) appendTo(dst []byte) []byte {
	if out.pinged {
		dst = appendFrame(dst, ws.NewPongFrame(out.pong))
	}
	for _, f := range out.frames {
		dst = appendFrame(dst, ws.NewTextFrame(f))
	}
	if out.ping {
		dst = appendFrame(dst, ws.NewPingFrame(nil))
	}
	switch b := out.closing; {
	case b == nil:
	case b.code == 0: // the reply to a close frame without a code
		dst = appendFrame(dst, ws.NewCloseFrame(nil))
	default:
		dst = appendFrame(dst, ws.NewCloseFrame(ws.NewCloseFrameBody(ws.StatusCode(b.code), b.reason)))
	}
	return dst
}

func appendFrame(dst []byte, f ws.Frame) []byte {
	b := bytes.NewBuffer(dst)
	_ = ws.WriteFrame(b, f) // writing to a buffer cannot fail
	return b.Bytes()
}
