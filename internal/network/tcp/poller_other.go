//go:build !linux

package tcp

import (
	"errors"
	"syscall"
)

// epoll is a stub, because epoll exists only on Linux. On other systems each connection keeps a
// goroutine blocked in Read.
type epoll struct{}

func openEpoll() (*epoll, error) { return nil, errors.ErrUnsupported }

func (*epoll) arm(syscall.RawConn, Rest) error { return errors.ErrUnsupported }
func (*epoll) run(func(Rest))                  {}
func (*epoll) close()                          {}
