//go:build proof

package kafka

import "syscall"

// endWithParent makes the kernel kill a server if the test's process dies first.
func endWithParent() *syscall.SysProcAttr { return &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} }
