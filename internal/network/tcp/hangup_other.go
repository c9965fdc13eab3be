//go:build !linux

package tcp

import "syscall"

func hangupOf(syscall.RawConn) Hangup { return Hangup{} }
