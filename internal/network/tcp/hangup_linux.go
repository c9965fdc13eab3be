package tcp

import (
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// hangupOf reads TCP_INFO. The last acknowledgement received is that of the segment with the FIN. A reset leaves no
// time, so it counts as a close just now.
func hangupOf(socket syscall.RawConn) (h Hangup) {
	// This fails only if the connection has been closed here.
	_ = socket.Control(func(fd uintptr) {
		info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
		if err != nil {
			return
		}
		h.Silence = time.Duration(info.Last_data_recv) * time.Millisecond
		switch info.State {
		case unix.BPF_TCP_CLOSE_WAIT:
			age := time.Duration(info.Last_ack_recv) * time.Millisecond
			h.At, h.Silence = time.Now().Add(-age), h.Silence-age
		case unix.BPF_TCP_CLOSE:
			h.At = time.Now()
		}
	})
	return h
}
