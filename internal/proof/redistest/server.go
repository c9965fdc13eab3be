package redistest

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/internal/proof/programtest"
	"github.com/spacegrid/spacegrid/internal/proof/respclient"
	"github.com/spacegrid/spacegrid/internal/sys/process"
)

// The programs.
const (
	Redis  = "redis-server"
	Valkey = "valkey-server"
)

// patience bounds a start, and the replies to a pipeline.
const patience = 10 * time.Minute

// Each runs a subtest for Redis and one for Valkey.
func Each(t *testing.T, test func(t *testing.T, program string)) {
	for _, program := range []string{Redis, Valkey} {
		t.Run(program, func(t *testing.T) { test(t, program) })
	}
}

// Server is a server process with a connection to it.
type Server struct {
	*Conn
	process *process.Process
	dump    string
}

// Start runs a server on loopback until the end of the test, which is skipped if the program is not installed. Unless
// dump is empty, the server loads that file. It validates all packed nodes that it is given.
func Start(tb testing.TB, program, dump string, flags ...string) *Server {
	tb.Helper()
	programtest.Need(tb, program)
	l, err := new(net.ListenConfig).Listen(tb.Context(), "tcp", "127.0.0.1:0")
	must(tb, err)
	must(tb, l.Close())
	_, port, _ := net.SplitHostPort(l.Addr().String())
	dir := tb.TempDir()
	s := &Server{dump: filepath.Join(dir, "dump.rdb")}
	if dump != "" {
		must(tb, os.Symlink(dump, s.dump))
	}
	command := []string{program, "--port", port, "--bind", "127.0.0.1", "--save", "", "--dir", dir, "--sanitize-dump-payload", "yes"}
	s.process, err = process.Start(program, filepath.Join(dir, "log"), nil, append(command, append(flags, "--logfile", "log")...)...)
	must(tb, err)
	tb.Cleanup(s.Stop)
	for began := time.Now(); s.process.Running() && time.Since(began) < patience; time.Sleep(10 * time.Millisecond) {
		if s.Conn == nil {
			s.Conn, _ = dial(tb, l.Addr().String()) // it may not listen yet
		} else if s.Try("PING") == "PONG" {
			return s
		}
	}
	tb.Fatalf("%s does not answer: %s", program, s.process.Tail())
	return nil
}

// Save writes a dump and returns its path.
func (s *Server) Save() string {
	s.Do("SAVE")
	return s.dump
}

// Stop ends the process. It is safe to call twice.
func (s *Server) Stop() { s.process.Kill() }

// Conn is a RESP2 client. A reply is a string, an int64, nil, a Refusal or a []any.
type Conn struct {
	Addr string

	tb     testing.TB
	conn   net.Conn
	in     *bufio.Reader
	queued [][]string
}

// Refusal is an error reply.
type Refusal string

// Dial connects until the end of the test.
func Dial(tb testing.TB, addr string) *Conn {
	c, err := dial(tb, addr)
	must(tb, err)
	return c
}

func dial(tb testing.TB, addr string) (*Conn, error) {
	conn, err := new(net.Dialer).DialContext(context.WithoutCancel(tb.Context()), "tcp", addr)
	if err != nil {
		return nil, err
	}
	tb.Cleanup(func() { conn.Close() })
	return &Conn{Addr: addr, tb: tb, conn: conn, in: bufio.NewReader(conn)}, nil
}

// Try sends a command and returns its reply.
func (c *Conn) Try(args ...any) any {
	c.Queue(args...)
	return c.exchange()[0]
}

// Do is Try, but ends the test at an error reply.
func (c *Conn) Do(args ...any) any {
	c.tb.Helper()
	c.Queue(args...)
	return c.Flush()[0]
}

// Queue adds a command to the pipeline.
func (c *Conn) Queue(args ...any) {
	command := make([]string, len(args))
	for i, arg := range args {
		command[i] = fmt.Sprint(arg)
	}
	c.queued = append(c.queued, command)
}

// Flush sends the pipeline and returns its replies. It ends the test at an error reply.
func (c *Conn) Flush() []any {
	c.tb.Helper()
	replies := c.exchange()
	for i, reply := range replies {
		if text, refused := reply.(Refusal); refused {
			c.tb.Fatalf("%s, command %d of %d: %s", c.Addr, i+1, len(replies), text)
		}
	}
	return replies
}

func (c *Conn) exchange() []any {
	must(c.tb, c.conn.SetDeadline(time.Now().Add(patience)))
	replies, err := respclient.Exchange(c.conn, c.in, c.queued...)
	must(c.tb, err)
	c.queued = nil
	return valuesOf(replies)
}

// valuesOf converts replies to the types that [Conn] returns.
func valuesOf(replies []respclient.Reply) []any {
	values := make([]any, len(replies))
	for i, r := range replies {
		switch {
		case r.Null:
		case r.Failed():
			values[i] = Refusal(r.Text)
		case r.Kind == ':':
			values[i], _ = strconv.ParseInt(r.Text, 10, 64)
		case r.Kind == '*':
			values[i] = valuesOf(r.Items)
		default:
			values[i] = r.Text
		}
	}
	return values
}

func must(tb testing.TB, err error) {
	if err != nil {
		tb.Helper()
		tb.Fatal(err)
	}
}
