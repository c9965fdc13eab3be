package tcp

import (
	"errors"
	"os"
	"syscall"
	"time"
)

// eventsAtOnce is how many ready sockets one call of the kernel names.
const eventsAtOnce = 128

// epoll is a set of sockets in the kernel. It is readable when one of them is, so Go waits for it
// as for any socket, without a thread.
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

// arm has run say r once, as soon as the socket is readable or has ended. A socket stays in the
// set until it is closed.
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

// run calls ready for each socket that was armed and has become so, until close.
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
