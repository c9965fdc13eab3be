//go:build linux || darwin || freebsd || netbsd || openbsd

package folder

import (
	"errors"
	"os"
	"syscall"
)

// lockFolder fails if anybody has locked dir, in this process too and by whatever path. Where the
// file system has no such locks, the lock file has to do.
func lockFolder(dir string) (unlock func(), err error) {
	d, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(d.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); errors.Is(err, syscall.EWOULDBLOCK) {
		d.Close()
		return nil, errors.New("it is open already, perhaps by another path")
	}
	return func() {
		// Closing alone would leave it to a child process that is just being started.
		_ = syscall.Flock(int(d.Fd()), syscall.LOCK_UN)
		d.Close()
	}, nil
}
