package process

import "syscall"

// EndWithParent returns attributes with which a command gets a signal when this process dies.
func EndWithParent(signal syscall.Signal) *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Pdeathsig: signal}
}
