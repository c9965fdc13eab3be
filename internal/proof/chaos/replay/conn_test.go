//go:build proof

package replay

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"sync"
	"time"
)

const (
	// patience limits every wait. Nothing comes near it on a machine that is merely busy.
	patience = 3 * time.Minute
	// maxBulk is more than any string that a round can make.
	maxBulk = 64 << 20
)

// reply is a value of RESP2 or RESP3. The zero value stands for a reply that has not arrived.
type reply struct {
	kind  byte // its first byte
	null  bool
	text  string
	items []reply
}

func (r reply) failed() bool { return r.kind == '-' }

// String abbreviates long strings and arrays.
func (r reply) String() string {
	switch {
	case r.kind == 0:
		return "no reply"
	case r.null:
		return string(r.kind) + "nil"
	case r.kind == '$':
		return abbreviate(r.text)
	case len(r.items) > 24:
		return fmt.Sprintf("%c%v and %d more", r.kind, r.items[:4], len(r.items)-4)
	case r.text == "":
		return fmt.Sprintf("%c%v", r.kind, r.items)
	}
	return string(r.kind) + r.text
}

func abbreviate(s string) string {
	if len(s) > 48 {
		return fmt.Sprintf("%q(%d bytes)", s[:16], len(s))
	}
	if quoted := strconv.Quote(s); s == "" || len(quoted) != len(s)+2 {
		return quoted
	}
	return s
}

// conn is a connection to a Redis port. Unlike a client library, it never retries and keeps the types of replies.
type conn struct {
	net.Conn
	in  *bufio.Reader
	out *bufio.Writer
}

func newConn(c net.Conn) *conn {
	return &conn{c, bufio.NewReaderSize(c, 8<<10), bufio.NewWriterSize(c, 8<<10)}
}

// send sends a pipeline and returns a reply for each command, also after an error, which closes the connection.
func (c *conn) send(commands ...[]string) (replies []reply, err error) {
	c.SetDeadline(time.Now().Add(patience))
	var writer sync.WaitGroup // a server may stop reading until its replies are read
	defer writer.Wait()
	writer.Go(func() {
		for _, args := range commands {
			c.out.WriteString("*" + strconv.Itoa(len(args)) + "\r\n")
			for _, arg := range args {
				c.out.WriteString("$" + strconv.Itoa(len(arg)) + "\r\n")
				c.out.WriteString(arg)
				c.out.WriteString("\r\n")
			}
		}
		c.out.Flush()
	})
	replies = make([]reply, len(commands))
	for i := range replies {
		r, err := c.read()
		if err != nil {
			c.Close()
			return replies, err
		}
		replies[i] = r
	}
	return replies, nil
}

// run is send for commands that must all succeed.
func (c *conn) run(commands ...[]string) ([]reply, error) {
	replies, err := c.send(commands...)
	for i, r := range replies {
		if r.failed() {
			return replies, fmt.Errorf("%s: %s", commands[i][0], r.text)
		}
	}
	return replies, err
}

func (c *conn) read() (reply, error) {
	line, err := c.in.ReadString('\n')
	if err != nil {
		return reply{}, err
	}
	r, rest := reply{kind: line[0], null: line[0] == '_'}, strings.TrimSuffix(line[1:], "\r\n")
	if !strings.ContainsAny(line[:1], "$=*~%") {
		r.text = rest
		return r, nil
	}
	n, err := strconv.Atoi(rest)
	switch {
	case err != nil || n > maxBulk:
		return r, fmt.Errorf("malformed reply %q", line)
	case n < 0:
		r.null = true
	case r.kind == '$' || r.kind == '=':
		b := make([]byte, n+2)
		_, err := io.ReadFull(c.in, b)
		r.text = string(b[:n])
		return r, err
	case r.kind == '%':
		n *= 2
	}
	for range n {
		item, err := c.read()
		if err != nil {
			return r, err
		}
		r.items = append(r.items, item)
	}
	return r, nil
}
