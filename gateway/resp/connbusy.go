package resp

import (
	"context"
	"errors"
	"os"
	"time"

	"github.com/spacegrid/spacegrid/internal/tcp"
)

// A busy connection is served in spells of [tcp.Attend]. That takes two system calls for a batch
// instead of three, and moves no deadline. All other deadlines begin when the spell is over.

const (
	// A connection is busy when busyBatches or more have come with less than busyGap between them, on average.
	busyBatches = 16
	busyGap     = 10 * time.Millisecond
	// spellTime is how long a spell lasts. So late at most it is noticed that a client has said
	// its last together with a command.
	spellTime = 200 * time.Millisecond
)

// foreseeing is a Handler that knows beforehand whether it may call Session.Waiting, which no spell allows.
type foreseeing interface {
	mayWait(commands []Command) bool
}

// traffic counts the batches of a connection since a time.
type traffic struct {
	batches int
	since   time.Time
}

// busy reports whether a spell is to begin, and counts anew if it has had enough to tell.
func (c *conn) busy() bool {
	if c.foreseeing == nil || c.traffic.batches < busyBatches {
		return false
	}
	was := c.traffic
	c.traffic = traffic{since: time.Now()}
	return c.session.authenticated && c.traffic.since.Sub(was.since) < time.Duration(was.batches)*busyGap
}

// spell serves batches for spellTime, or until one comes that may wait.
func (c *conn) spell(ctx context.Context) error {
	c.deadline = spellDeadline
	if err := c.net.SetReadDeadline(time.Now().Add(spellTime)); err != nil {
		return err
	}
	left, err := c.attend(ctx)
	if err != nil || left == nil {
		return err
	}
	return c.answer(ctx, left)
}

// attend returns the batch that has ended the spell, if one has.
func (c *conn) attend(ctx context.Context) (left []Command, err error) {
	c.attended.Store(true)
	defer func() {
		c.socket = nil
		c.attended.Store(false)
	}()
	over := tcp.Attend(c.net, func(socket *tcp.Socket) bool {
		c.socket = socket
		left, err = c.answerAll(ctx)
		return errors.Is(err, tcp.ErrDrained)
	})
	if errors.Is(over, os.ErrDeadlineExceeded) {
		return nil, nil
	}
	if over != nil {
		return nil, over
	}
	return left, err
}

// answerAll answers what has come. It fails with tcp.ErrDrained if the spell may go on.
func (c *conn) answerAll(ctx context.Context) (left []Command, err error) {
	for c.session.authenticated {
		commands, err := c.reader.Next()
		if err != nil {
			return nil, err
		}
		if err := ctx.Err(); err != nil { // it is cut, and the socket stays open until the spell is over
			return nil, err
		}
		if c.foreseeing.mayWait(commands) {
			return commands, nil
		}
		if err := c.answer(ctx, commands); err != nil {
			return nil, err
		}
	}
	return nil, nil
}

// close closes the socket without waiting for a spell to end. Called by other goroutines, after they
// have ended the connection's context.
func (c *conn) close() {
	if c.attended.Load() {
		go c.net.Close() //nolint:errcheck // nobody is there to be told
		return
	}
	_ = c.net.Close()
}
