package tcp

import (
	"errors"
	"os"
	"syscall"
	"time"
)

// eventsAtOnce is the maximum number of events returned by one epoll_wait.
const eventsAtOnce = 128

// epoll wraps an epoll instance. Its descriptor is readable when any of its sockets is, so Go's
// network poller can wait for it like a socket, without blocking a thread.
type epoll struct {
	file *os.File
	raw  syscall.RawConn
}

func openEpoll() (*epoll, error) {
	fd, err := syscall.EpollCreate1(syscall.EPOLL_CLOEXEC)
	if err != nil {
		return nil, err
	}
	err = syscall.SetNonblock(fd, true)
	e := &epoll{file: os.NewFile(uintptr(fd), "epoll")}
	if err == nil {
		err = e.file.SetDeadline(time.Time{}) // fails unless Go can wait for it
	}
	if err == nil {
		e.raw, err = e.file.SyscallConn()
	}
	if err != nil {
		return nil, errors.Join(err, e.file.Close())
	}
	return e, nil
}

// arm registers a one-shot event: run reports r once, when the socket becomes readable or the peer
// closes it. The socket stays in the set until it is closed.
func (e *epoll) arm(socket syscall.RawConn, r Rest) error {
	event := syscall.EpollEvent{Events: syscall.EPOLLIN | syscall.EPOLLRDHUP | syscall.EPOLLONESHOT, Fd: int32(r)}
	var refused, closed error
	gone := socket.Control(func(fd uintptr) {
		closed = e.raw.Control(func(set uintptr) {
			if refused = syscall.EpollCtl(int(set), syscall.EPOLL_CTL_MOD, int(fd), &event); errors.Is(refused, syscall.ENOENT) {
				refused = syscall.EpollCtl(int(set), syscall.EPOLL_CTL_ADD, int(fd), &event)
			}
		})
	})
	return errors.Join(gone, closed, refused)
}

// run calls ready for each armed socket that becomes ready, until close is called.
func (e *epoll) run(ready func(Rest)) {
	events := make([]syscall.EpollEvent, eventsAtOnce)
	_ = e.raw.Read(func(set uintptr) bool {
		for {
			n, err := syscall.EpollWait(int(set), events, 0)
			if n <= 0 && !errors.Is(err, syscall.EINTR) {
				return false
			}
			for i := range n {
				ready(Rest(events[i].Fd))
			}
		}
	})
}

func (e *epoll) close() { _ = e.file.Close() }
