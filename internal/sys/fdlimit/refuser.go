package fdlimit

import (
	"io"
	"net"
	"sync"
	"time"
)

const (
	// requestWait is how long a refused client has for its TLS handshake and first bytes.
	requestWait = 500 * time.Millisecond
	// lingerTime is how long its further input is discarded. Closing a socket with unread
	// input sends a reset, which can overtake the reply.
	lingerTime = 250 * time.Millisecond
	// evictionWait is how long an evicted refusal has to send its reply.
	evictionWait = 10 * time.Millisecond
	// requestBytes is how much of a request the reply may depend on.
	requestBytes = 512
)

// Refuser tells connections beyond a limit why they are refused, and closes them. It waits
// briefly for the request first: TLS needs a handshake, and HTTP clients discard a response
// that they have not asked for. In a flood the oldest refusal stops waiting.
type Refuser struct {
	reply   func(request []byte) string
	quota   *Quota
	running sync.WaitGroup
}

// NewRefuser returns a Refuser that sends what reply returns for the first bytes of a request,
// which may be none.
func NewRefuser(reply func(request []byte) string) *Refuser {
	return &Refuser{reply: reply, quota: NewQuota(refusals.Size())}
}

// Refuse takes over nc. It blocks only while it evicts an older refusal.
func (r *Refuser) Refuse(nc net.Conn) {
	socket, done := innermost(nc), make(chan struct{})
	_ = socket.SetDeadline(time.Now().Add(requestWait)) // fails only if it is closed
	release := r.quota.Acquire(func() {
		_ = socket.SetReadDeadline(time.Now())
		select {
		case <-done:
		case <-time.After(evictionWait):
			socket.Close()
		}
	})
	r.running.Go(func() {
		defer release()
		defer close(done)
		defer socket.Close()
		r.answer(nc, socket)
	})
}

// Wait returns when all refused connections are closed, which takes less than a second.
func (r *Refuser) Wait() { r.running.Wait() }

// answer sends the reply. Errors mean that the client has gone, and are ignored.
func (r *Refuser) answer(nc, socket net.Conn) {
	request := make([]byte, requestBytes)
	n, _ := nc.Read(request)
	reply := r.reply(request[:n])
	_ = socket.SetWriteDeadline(time.Now().Add(lingerTime))
	if _, err := io.WriteString(nc, reply); err != nil {
		_, _ = io.WriteString(socket, reply) // a TLS port, and no handshake
	}
	if half, ok := nc.(interface{ CloseWrite() error }); ok && n > 0 && half.CloseWrite() == nil {
		_ = socket.SetReadDeadline(time.Now().Add(lingerTime))
		_, _ = io.Copy(io.Discard, socket)
	}
}

// Listener returns a listener that passes on the connections of l for which admit is true,
// and refuses the others with reply. Its Accept is for one goroutine, and waits for the
// refusals under way before it reports that the listener is closed.
func Listener(l net.Listener, admit func(net.Conn) bool, reply func(request []byte) string) net.Listener {
	return &admittingListener{Listener: l, admit: admit, refuser: NewRefuser(reply)}
}

type admittingListener struct {
	net.Listener
	admit   func(net.Conn) bool
	refuser *Refuser
}

func (l *admittingListener) Accept() (net.Conn, error) {
	for {
		nc, err := l.Listener.Accept()
		if err != nil {
			l.refuser.Wait()
			return nil, err
		}
		if l.admit(nc) {
			return nc, nil
		}
		l.refuser.Refuse(nc)
	}
}
