package resp

import (
	"context"
	"errors"
	"io"
	"net"
	"strings"
	"syscall"
	"testing"
	"time"
)

// identifiedPeer is a client that knows its CLIENT ID.
type identifiedPeer struct {
	*peer
	id string
}

// dialIdentified connects, sends the command first if there is one, and asks for the client's ID.
func dialIdentified(t *testing.T, address string, first ...string) identifiedPeer {
	t.Helper()
	p := dialPeer(t, address)
	if len(first) > 0 {
		p.want(t, "+OK", first...)
	}
	id, err := p.call("CLIENT", "ID")
	if err != nil {
		t.Fatal(err)
	}
	return identifiedPeer{p, id}
}

func (p *peer) want(t *testing.T, want string, args ...string) {
	t.Helper()
	if got, err := p.call(args...); err != nil || got != want {
		t.Fatalf("%s: %.100s, %v; want %.100s", args[0], got, err, want)
	}
}

func awaitClients(t *testing.T, server *Server, n int) {
	t.Helper()
	for end := time.Now().Add(time.Minute); len(server.Clients()) != n; time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("%d connections, want %d", len(server.Clients()), n)
		}
	}
}

// A connection handles large replies, fragmented commands, a half-close, blocking commands and shutdown.
func TestConnectionEdgeCases(t *testing.T) {
	t.Parallel()
	g := openGrid(t)
	for name, try := range map[string]func(t *testing.T, server *Server, p identifiedPeer, other *peer){
		"large values": func(t *testing.T, _ *Server, p identifiedPeer, _ *peer) {
			value := strings.Repeat("0123456789", 100_000)
			p.want(t, "+OK", "SET", "large", value)
			send(t, p, strings.Repeat("GET large\r\n", 20)) // more than sockets hold
			for range 20 {
				expect(t, p.r, "$1000000\r\n"+value+"\r\n")
			}
		},
		"a command in pieces": func(t *testing.T, _ *Server, p identifiedPeer, _ *peer) {
			for _, piece := range []string{"*2\r\n$4\r\nEC", "HO\r\n$2\r\nh", "i\r\n"} {
				send(t, p, piece)
				time.Sleep(20 * time.Millisecond)
			}
			expect(t, p.r, "$2\r\nhi\r\n")
		},
		"its end behind a command": func(t *testing.T, _ *Server, p identifiedPeer, _ *peer) {
			corked(t, p.Conn.(*net.TCPConn), "PING\r\n")
			expect(t, p.r, "+PONG\r\n")
			expectEnd(t, p.r)
		},
		"a protocol error": func(t *testing.T, _ *Server, p identifiedPeer, _ *peer) {
			send(t, p, "PING\r\n*x\r\n")
			expect(t, p.r, "+PONG\r\n-ERR Protocol error: invalid multibulk length\r\n")
			expectEnd(t, p.r)
		},
		"a wait": func(t *testing.T, _ *Server, p identifiedPeer, other *peer) {
			send(t, p, "PING\r\nspace.take default KEY awaited WAIT 600000\r\n")
			time.Sleep(20 * time.Millisecond)
			other.want(t, "+OK", "SET", "awaited", "it")
			expect(t, p.r, "+PONG\r\n")
			if got, err := showReply(p.r); err != nil || !strings.Contains(got, `"it"`) {
				t.Fatal(got, err)
			}
			p.want(t, "+PONG", "PING")
		},
		"a wait that it leaves": func(t *testing.T, server *Server, p identifiedPeer, other *peer) {
			corked(t, p.Conn.(*net.TCPConn), "SPACE.TAKE default KEY left WAIT 600000\r\n")
			other.want(t, "+PONG", "PING")
			awaitClients(t, server, 1)
			other.want(t, "+OK", "SET", "left", "it")
			other.want(t, `"it"`, "GET", "left")
		},
		"a kill": func(t *testing.T, _ *Server, p identifiedPeer, other *peer) {
			other.want(t, "1", "CLIENT", "KILL", "ID", p.id)
			if got, err := p.call("PING"); err == nil {
				t.Errorf("%s from a connection that was killed", got)
			}
		},
		"a drain": func(t *testing.T, server *Server, p identifiedPeer, _ *peer) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			if err := server.Drain(ctx); err != nil {
				t.Fatal(err)
			}
			expectEnd(t, p.r)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h, address := startCommands(t, CommandsConfig{Grid: g})
			server := h.server.Load()
			try(t, server, dialIdentified(t, address), dialPeer(t, address))
		})
	}
}

// corked sends a text and the end of the stream in one packet.
func corked(t *testing.T, c *net.TCPConn, text string) {
	t.Helper()
	raw, err := c.SyscallConn()
	var refused error
	if err == nil {
		err = raw.Control(func(fd uintptr) { refused = syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, syscall.TCP_CORK, 1) })
	}
	send(t, c, text)
	if err = errors.Join(err, refused, c.CloseWrite()); err != nil {
		t.Fatal(err)
	}
}

// The idle, stall and authentication timeouts apply to a connection that has already served commands.
func TestDeadlinesHoldAfterCommands(t *testing.T) {
	t.Parallel()
	const soon, never = 500 * time.Millisecond, time.Hour
	g := openGrid(t)
	for last, config := range map[string]Config{
		"PING\r\n":  {IdleTimeout: soon, StallTimeout: never, AuthTimeout: never},
		"PI":        {IdleTimeout: never, StallTimeout: soon, AuthTimeout: never},
		"RESET\r\n": {IdleTimeout: never, StallTimeout: never, AuthTimeout: soon},
	} {
		t.Run(strings.TrimSpace(last), func(t *testing.T) {
			t.Parallel()
			config.RequireAuth = true
			config.Handler = NewCommands(CommandsConfig{Grid: g, Logger: quiet(), Authenticate: func(_, _ string) bool { return true }})
			_, address := start(t, config)
			p := dialIdentified(t, address, "AUTH", "any")
			send(t, p, last)
			if _, err := io.Copy(io.Discard, p.r); err != nil {
				t.Errorf("the connection is not closed: %v", err)
			}
		})
	}
}

// holding is a handler that does not heed its context when it is told to HOLD.
type holding struct {
	*Commands
	held, release chan struct{}
}

func (h holding) Serve(ctx context.Context, s *Session, commands []Command) {
	if isWord(commands[0].Name(), "HOLD") {
		close(h.held)
		<-h.release
	}
	h.Commands.Serve(ctx, s, commands)
}

// Kill does not wait for the handler of its target, so two clients can kill each other without a deadlock.
func TestKillDoesNotWaitForTheHandler(t *testing.T) {
	t.Parallel()
	h := holding{NewCommands(CommandsConfig{Grid: openGrid(t), Logger: quiet()}), make(chan struct{}), make(chan struct{})}
	_, address := start(t, Config{Handler: h})
	p := dialIdentified(t, address)
	send(t, p, "HOLD\r\n")
	<-h.held
	defer close(h.release)
	dialPeer(t, address).want(t, "1", "CLIENT", "KILL", "ID", p.id)
}
