package serve

import (
	"bytes"
	"io"
	"net"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/spacegrid/spacegrid/internal/network/tcp"
	"github.com/spacegrid/spacegrid/internal/sys/admission"
)

// pacedListener makes new connections and new requests wait their turn while the member is overloaded: see
// admission.Gate.PaceRead. It lies below TLS and HTTP, whose work it is meant to defer.
type pacedListener struct {
	net.Listener
	gate *atomic.Pointer[admission.Gate] // nil until the member is open, and in a worker
}

// socket is what the layers above need of a TCP connection.
type socket interface {
	net.Conn
	syscall.Conn
	CloseWrite() error
}

// Accept skips the connections whose clients have given up in the kernel's backlog.
func (l pacedListener) Accept() (net.Conn, error) {
	for {
		nc, err := l.Listener.Accept()
		s, ok := nc.(socket)
		if err != nil || !ok {
			return nc, err
		}
		c := &pacedConn{socket: s, gate: l.gate}
		if gate := l.gate.Load(); !gate.Abandoned(c.gaveUp) {
			c.answered.Store(true)
			gate.PaceLoop()
			return c, nil
		}
		_ = nc.Close() // nobody is there to see an error
	}
}

type pacedConn struct {
	socket
	gate *atomic.Pointer[admission.Gate]
	// answered says that the next bytes begin a request, since something was written after the last read.
	answered atomic.Bool
	stamp    atomic.Int64 // the admission.Stamp of that write
}

func (c *pacedConn) Read(b []byte) (int, error) {
	n, err := c.socket.Read(b)
	if n > 0 && c.answered.Swap(false) && !isProbe(b[:n]) && !c.gate.Load().PaceRead(admission.Stamp(c.stamp.Load()), c.gaveUp) {
		_ = c.Close() // so that the rest of the request is not read as another
		return 0, io.EOF
	}
	return n, err
}

func (c *pacedConn) Write(b []byte) (int, error) {
	c.answered.Store(true)
	c.stamp.Store(int64(c.gate.Load().Stamp()))
	return c.socket.Write(b)
}

func (c *pacedConn) gaveUp() time.Time { return tcp.HangupOf(c.socket).After(admission.MinPatience) }

func isProbe(request []byte) bool {
	return bytes.HasPrefix(request, []byte("GET /readyz")) || bytes.HasPrefix(request, []byte("GET /healthz"))
}
