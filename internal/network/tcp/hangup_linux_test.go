package tcp

import (
	"net"
	"testing"
	"time"
)

// The kernel tells whether the peer has closed a connection with unread data, and for how long it had been silent.
func TestHangup(t *testing.T) {
	const silence = 300 * time.Millisecond
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	for _, waits := range []bool{false, true} {
		client, err := net.Dial("tcp", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		server, err := Listener(l).Accept()
		if err != nil {
			t.Fatal(err)
		}
		if h := HangupOf(server); !h.At.IsZero() {
			t.Errorf("while it is open: %+v", h)
		}
		sent := time.Now()
		if _, err := client.Write([]byte("request")); err != nil {
			t.Fatal(err)
		}
		if waits {
			time.Sleep(silence)
		}
		client.Close()
		most := time.Since(sent) + 20*time.Millisecond // a tick of the kernel may be 10 ms
		time.Sleep(silence)
		if h := HangupOf(server); h.At.IsZero() || h.Silence > most || waits && h.After(silence*9/10).IsZero() {
			t.Errorf("waits %t: %+v", waits, h)
		}
		server.Close()
	}
}
