package tcp_test

import (
	"net"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/internal/network/tcp"
)

// Each cause resumes a parked connection exactly once, and the connection can be parked again.
func TestWhatEndsARest(t *testing.T) {
	var p tcp.Poller
	defer p.Close()
	here, there := open(t)
	write := func(tcp.Rest) { _, _ = there.Write([]byte{1}) }
	read := func() { _, _ = here.Read(make([]byte, 1)) }
	resumed := make(chan string, 16)
	for _, x := range []struct {
		cause  string
		before func()
		within time.Duration
		act    func(tcp.Rest)
	}{
		{"a byte", func() {}, time.Hour, write},
		{"a byte that has not been read", func() {}, time.Hour, nil},
		{"the time", read, time.Millisecond, nil},
		{"Wake", func() {}, time.Hour, p.Wake},
		{"another byte", func() {}, time.Hour, write},
		{"the end of the other side", read, time.Hour, func(tcp.Rest) { there.Close() }},
		{"Close", func() { here, _ = open(t) }, time.Hour, func(tcp.Rest) { p.Close() }},
	} {
		x.before()
		r := p.Rest(here, time.Now().Add(x.within), func() { resumed <- x.cause })
		if x.act != nil {
			select {
			case cause := <-resumed:
				t.Fatalf("resumed for %s before %s", cause, x.cause)
			case <-time.After(10 * time.Millisecond):
			}
			x.act(r)
		}
		select {
		case cause := <-resumed:
			if cause != x.cause {
				t.Fatalf("resumed for %s a second time", cause)
			}
		case <-time.After(time.Minute):
			t.Fatalf("%s does not end rest %d", x.cause, r)
		}
		p.Wake(r)
	}
}

// layer wraps a connection as the ports of a secured member do.
type layer struct{ net.Conn }

func (l layer) NetConn() net.Conn { return l.Conn }

// A connection is parked through any number of layers.
func TestWrappedConnectionsRest(t *testing.T) {
	var p tcp.Poller
	defer p.Close()
	here, there := open(t)
	resumed := make(chan struct{})
	if p.Rest(layer{layer{here}}, time.Now().Add(time.Hour), func() { close(resumed) }) == 0 {
		t.Fatal("it is not parked")
	}
	there.Close()
	<-resumed
}

func TestWhatCannotRest(t *testing.T) {
	var p, closed tcp.Poller
	defer p.Close()
	closed.Close()
	pipe, _ := net.Pipe()
	ended, open := open(t)
	ended.Close()
	later, never := time.Now().Add(time.Hour), func() { t.Error("resumed") }
	if a, b, c := p.Rest(pipe, later, never), p.Rest(ended, later, never), closed.Rest(open, later, never); a|b|c != 0 {
		t.Errorf("a pipe has rest %d, a closed connection %d, one of a closed poller %d", a, b, c)
	}
}
