package serve

import (
	"net"

	"golang.org/x/sys/unix"
)

// stopHandshakes makes a listener ignore new connections, and reports whether it could. Closing a listener
// resets the connections in its backlog, whose clients may have sent a request. A client whose SYN is
// dropped instead sends it again, and is then refused before it has sent anything.
func stopHandshakes(l *net.TCPListener) bool {
	const flagsOffset, syn = 13, 0x02 // in the TCP header
	dropSYN := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_B | unix.BPF_ABS, K: flagsOffset},
		{Code: unix.BPF_JMP | unix.BPF_JSET | unix.BPF_K, K: syn, Jf: 1},
		{Code: unix.BPF_RET | unix.BPF_K, K: 0},
		{Code: unix.BPF_RET | unix.BPF_K, K: ^uint32(0)},
	}
	raw, err := l.SyscallConn()
	if err != nil {
		return false
	}
	controlErr := raw.Control(func(fd uintptr) {
		err = unix.SetsockoptSockFprog(int(fd), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &unix.SockFprog{Len: uint16(len(dropSYN)), Filter: &dropSYN[0]})
	})
	return controlErr == nil && err == nil
}
