//go:build linux || darwin || freebsd || netbsd || openbsd

package provision

import (
	"errors"
	"os"
	"syscall"
)

// tryLock takes an exclusive lock on a file, and reports false if another holds it. The lock lasts
// until every process that has inherited the file has closed it or ended.
func tryLock(f *os.File) (bool, error) {
	err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
	if errors.Is(err, syscall.EWOULDBLOCK) {
		return false, nil
	}
	return err == nil, err
}

// detached puts a child into its own session, so that Ctrl-C reaches only the provisioner, which
// then stops the workers before the members.
func detached() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setsid: true} }

// signalGroup signals a process and its children. It is not an error if they have ended.
func signalGroup(pid int, signal syscall.Signal) {
	if pid > 1 { // 0 and -1 would mean other processes
		_ = syscall.Kill(-pid, signal)
	}
}
