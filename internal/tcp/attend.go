package tcp

import (
	"errors"
	"io"
	"net"
	"os"
	"syscall"
)

// ErrDrained is what [Socket.Read] says in place of waiting.
var ErrDrained = errors.New("tcp: all that has come is read")

// Socket is a connection during [Attend]. Nothing of it waits, and only serve may use it.
type Socket struct {
	fd      uintptr
	drained bool
}

// CanAttend reports whether [Attend] works with nc: on Linux, with plain TCP.
func CanAttend(nc net.Conn) bool { return plainOf(nc) != nil }

// Attend calls serve at once, and again whenever something may have come, as long as it returns true. It may
// do so only after ErrDrained. Attend fails when the read deadline passes, or nc is closed, while it waits.
//
// A Read of nc forgets what was signalled before it. So it has to ask the kernel before it waits, and for
// a client that waits for each answer it asks in vain. Attend forgets nothing, and spares that call.
//
// But an end of the stream that comes together with its last bytes gives no signal of its own. Set a read
// deadline: the next Read or Attend finds that end. Until Attend returns, Read and Close of nc wait for it.
func Attend(nc net.Conn, serve func(*Socket) (again bool)) error {
	plain := plainOf(nc)
	if plain == nil {
		return errors.ErrUnsupported
	}
	raw, err := plain.SyscallConn()
	if err != nil {
		return err
	}
	var s Socket
	return raw.Read(func(fd uintptr) bool {
		s = Socket{fd: fd}
		return !serve(&s)
	})
}

// Read reads what has come into b, which must not be empty.
func (s *Socket) Read(b []byte) (int, error) {
	if s.drained {
		return 0, ErrDrained
	}
	b = b[:min(len(b), callBytes)]
	n, errno := receive(s.fd, b)
	switch {
	case errno == syscall.EAGAIN:
		s.drained = true
		return 0, ErrDrained
	case errno != 0:
		return 0, os.NewSyscallError("read", errno)
	case n == 0:
		return 0, io.EOF
	}
	s.drained = n < len(b)
	return n, nil
}

// Offer writes as much of b as the kernel takes at once, and returns how much that was. The rest is for
// Write of the connection, which waits or says what is wrong.
func (s *Socket) Offer(b []byte) int {
	if len(b) == 0 {
		return 0
	}
	n, _ := transmit(s.fd, b[:min(len(b), callBytes)])
	return n
}
