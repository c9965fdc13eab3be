//go:build !(linux || darwin || freebsd || netbsd || openbsd)

package provision

import (
	"errors"
	"os"
	"syscall"
)

func tryLock(*os.File) (bool, error) {
	return false, errors.New("the local provisioner needs Linux, macOS or BSD")
}

func detached() *syscall.SysProcAttr { return nil }

func signalGroup(int, syscall.Signal) {}
