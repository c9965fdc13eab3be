package bench

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/spacegrid/spacegrid/internal/proof/respclient"
)

const (
	// replyLineMax is the longest line of a reply: a status, an error text or a
	// length.
	replyLineMax = 4 << 10
	// replyBuffer is the read buffer of a connection. It holds a pipeline's
	// replies of usual values, so that they cost one read.
	replyBuffer = 64 << 10
)

// ErrReply is returned when a server answers with what no Redis server would
// answer to the command.
var ErrReply = errors.New("bench: the server does not speak RESP as expected (is it the right port?)")

// respClient is one connection to a server that speaks RESP2. It sends all
// operations of a Do in one write, before it reads the first reply.
type respClient struct {
	conn net.Conn
	r    *bufio.Reader
	out  []byte
	// increments makes a write an INCR, which ignores the value.
	increments bool

	// ctx is the context of the last Do; when it ends, reads and writes do. stop
	// undoes that; it is safe to call when ctx has ended.
	ctx  context.Context
	stop func()
}

var _ Client = (*respClient)(nil)

// DialRESP returns a Dial for the server at a TCP address, such as
// 127.0.0.1:6379: a read becomes GET, a write SET.
func DialRESP(addr string) Dial {
	return func(ctx context.Context, _ int) (Client, error) { return dialRESP(ctx, addr) }
}

func dialRESP(ctx context.Context, addr string) (*respClient, error) {
	var d net.Dialer
	conn, err := d.DialContext(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	return &respClient{conn: conn, r: bufio.NewReaderSize(conn, replyBuffer)}, nil
}

// Do sends GET and SET commands in one write and reads as many replies.
func (c *respClient) Do(ctx context.Context, ops []Op) (Outcome, error) {
	c.follow(ctx)
	c.out = c.out[:0]
	for i := range ops {
		switch {
		case ops[i].Read:
			c.out = respclient.AppendCommand(c.out, "GET", ops[i].Key)
		case c.increments:
			c.out = respclient.AppendCommand(c.out, "INCR", ops[i].Key)
		default:
			c.out = respclient.AppendCommand(c.out, "SET", ops[i].Key, ops[i].Value)
		}
	}
	if _, err := c.conn.Write(c.out); err != nil {
		return Outcome{}, c.cause(err)
	}
	var out Outcome
	for i := range ops {
		if err := c.answer(&ops[i], &out); err != nil {
			return out, c.cause(err)
		}
	}
	return out, nil
}

// Close closes the connection.
func (c *respClient) Close() error {
	c.unfollow()
	return c.conn.Close()
}

// follow ties the connection's deadlines to ctx. That is done once for a
// context and not for every Do, as many clients share one.
func (c *respClient) follow(ctx context.Context) {
	if ctx == c.ctx {
		return
	}
	c.unfollow()
	_ = c.conn.SetDeadline(time.Time{}) // fails only if the connection is closed, as does what follows
	cut := make(chan struct{})
	stop := context.AfterFunc(ctx, func() {
		_ = c.conn.SetDeadline(time.Unix(1, 0)) // likewise
		close(cut)
	})
	c.ctx = ctx
	c.stop = func() {
		if !stop() {
			<-cut
		}
	}
}

// unfollow returns when the last context has no more hold on the connection.
func (c *respClient) unfollow() {
	if c.stop != nil {
		c.stop()
		c.stop = nil
	}
}

// cause prefers the end of the context to the time-out that it brought about, and turns a malformed
// reply into ErrReply.
func (c *respClient) cause(err error) error {
	if c.ctx.Err() != nil {
		return context.Cause(c.ctx)
	}
	if errors.Is(err, respclient.ErrMalformed) {
		return fmt.Errorf("%w: %w", ErrReply, err)
	}
	return err
}

// answer reads the reply to one operation and judges it.
func (c *respClient) answer(op *Op, out *Outcome) error {
	reply, err := respclient.ReadHeader(c.r)
	if err == nil && reply.Kind == '$' {
		err = respclient.SkipString(c.r, reply.Size)
	}
	if err != nil {
		return err
	}
	switch {
	case len(reply.Text) > replyLineMax:
		return fmt.Errorf("%w: a line of more than %d bytes", ErrReply, replyLineMax)
	case reply.Kind == '-':
		out.Failed++
		out.Err = fmt.Errorf("bench: the server refused: %s", reply.Text)
	case op.Read && reply.Kind == '$' && reply.Size < 0:
		out.Missed++
	case op.Read && reply.Kind == '$':
		if reply.Size != len(op.Value) {
			out.Failed++
			out.Err = fmt.Errorf("bench: read %d bytes where %d were written (other data under these keys?)", reply.Size, len(op.Value))
		}
	case !op.Read && reply.Kind == '+', c.increments && reply.Kind == ':':
	default:
		return fmt.Errorf("%w: a reply of type %q", ErrReply, reply.Kind)
	}
	return nil
}

// call sends a command and returns the text of its reply.
func (c *respClient) call(ctx context.Context, name string, args ...string) (string, error) {
	c.follow(ctx)
	c.out = respclient.AppendCommand(c.out[:0], name, args...)
	if _, err := c.conn.Write(c.out); err != nil {
		return "", c.cause(err)
	}
	reply, err := respclient.Read(c.r)
	if err != nil {
		return "", c.cause(err)
	}
	if !strings.ContainsRune("+-:$", rune(reply.Kind)) {
		return "", fmt.Errorf("%w: a reply of type %q", ErrReply, reply.Kind)
	}
	return replyText(&reply)
}

// replyText returns a reply as text: a null is empty, and an array is its elements with spaces between.
// An error reply at any depth is an error.
func replyText(r *respclient.Reply) (string, error) {
	if r.Failed() {
		return "", fmt.Errorf("bench: the server refused: %s", r.Text)
	}
	if len(r.Items) == 0 {
		return r.Text, nil
	}
	elements := make([]string, 0, 8) // on the stack
	for i := range r.Items {
		text, err := replyText(&r.Items[i])
		if err != nil {
			return "", err
		}
		elements = append(elements, text)
	}
	return strings.Join(elements, " "), nil
}
