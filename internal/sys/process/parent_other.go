//go:build !linux

package process

import "syscall"

// EndWithParent returns empty attributes: the signal at a parent's death needs Linux.
func EndWithParent(syscall.Signal) *syscall.SysProcAttr { return &syscall.SysProcAttr{} }
