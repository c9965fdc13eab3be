package lab

import (
	"errors"
	"fmt"
	"os"
	"syscall"
	"unsafe"
)

// Requests to a file system. Their argument is a pointer to four bytes.
const (
	ext4Shutdown = 0x8004587D // stop at once
	freezeWrites = 0xC0045877 // have writes wait
	thawWrites   = 0xC0045878
)

// shutdownNoLogFlush leaves the journal where it is.
const shutdownNoLogFlush = 2

func cutPower(dir string) error {
	return request(dir, "cut the power of", ext4Shutdown, shutdownNoLogFlush)
}

func freezeDisk(dir string, on bool) error {
	if on {
		return request(dir, "freeze", freezeWrites, 0)
	}
	return request(dir, "thaw", thawWrites, 0)
}

func request(dir, what string, number uintptr, how uint32) error {
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	//nolint:gosec // the argument of these requests is a pointer to four bytes
	_, _, errno := syscall.Syscall(syscall.SYS_IOCTL, f.Fd(), number, uintptr(unsafe.Pointer(&how)))
	err = f.Close()
	if errno != 0 {
		err = errors.Join(fmt.Errorf("lab: %s %s: %w", what, dir, errno), err)
	}
	return err
}
