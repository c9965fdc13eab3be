//go:build !race

package tcp

import (
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// callBytes limits the size of one raw system call. Until the call returns, its goroutine cannot be
// preempted for the garbage collector or for other goroutines.
const callBytes = 128 << 10

// Conn wraps a *net.TCPConn so that Read and Write use raw system calls. The wrapper has the same
// methods and returns the same errors. Any other connection is returned unchanged.
func Conn(nc net.Conn) net.Conn {
	plain, ok := nc.(*net.TCPConn)
	if !ok {
		return nc
	}
	raw, err := plain.SyscallConn()
	if err != nil {
		return nc
	}
	c := &conn{TCPConn: plain, raw: raw}
	c.in.try, c.out.try = c.in.read, c.out.write
	return c
}

type conn struct {
	*net.TCPConn
	raw     syscall.RawConn
	in, out transfer
}

// transfer is the state of the read or write in progress. It is reused to avoid allocations.
type transfer struct {
	try func(fd uintptr) (over bool) // called again whenever the socket becomes ready

	mu    sync.Mutex
	buf   []byte
	done  int
	errno syscall.Errno
}

func (c *conn) Read(b []byte) (int, error) {
	if len(b) == 0 {
		return c.TCPConn.Read(b)
	}
	n, err := c.carryOut("read", &c.in, c.raw.Read, b)
	if n == 0 && err == nil {
		return 0, io.EOF
	}
	return n, err
}

func (c *conn) Write(b []byte) (int, error) {
	if len(b) > callBytes {
		return c.TCPConn.Write(b)
	}
	return c.carryOut("write", &c.out, c.raw.Write, b)
}

func (c *conn) carryOut(op string, t *transfer, until func(func(uintptr) bool) error, b []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.buf, t.done, t.errno = b, 0, 0
	err := until(t.try)
	t.buf = nil
	if t.errno != 0 {
		err = &net.OpError{Op: op, Net: "tcp", Source: c.LocalAddr(), Addr: c.RemoteAddr(), Err: os.NewSyscallError(op, t.errno)}
	} else if failed, ok := errors.AsType[*net.OpError](err); ok {
		failed.Op = op
	}
	return t.done, err
}

func (t *transfer) read(fd uintptr) bool { return t.call(unix.SYS_RECVFROM, fd, 0) }

func (t *transfer) write(fd uintptr) bool {
	for t.done < len(t.buf) && t.errno == 0 {
		if !t.call(unix.SYS_SENDTO, fd, unix.MSG_NOSIGNAL) {
			return false
		}
	}
	return true
}

// call makes one system call on the rest of the buffer, and reports whether the socket was ready.
// recvfrom and sendto skip the generic file handling of read and write.
func (t *transfer) call(trap, fd, flags uintptr) bool {
	rest := t.buf[t.done:]
	for {
		//nolint:gosec // the kernel is told how long the buffer is
		n, _, errno := syscall.RawSyscall6(trap, fd, uintptr(unsafe.Pointer(&rest[0])), uintptr(min(len(rest), callBytes)), flags, 0, 0)
		if errno == syscall.EINTR {
			continue
		}
		if errno == syscall.EAGAIN {
			return false
		}
		if t.errno = errno; errno == 0 {
			t.done += int(n)
		}
		return true
	}
}
