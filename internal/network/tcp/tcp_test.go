package tcp_test

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"slices"
	"syscall"
	"testing"
	"time"

	"golang.org/x/net/nettest"

	"github.com/spacegrid/spacegrid/internal/network/tcp"
	"github.com/spacegrid/spacegrid/internal/proof/memorytest"
)

func pipe() (dialed, accepted net.Conn, stop func(), err error) {
	plain, err := nettest.NewLocalListener("tcp")
	if err != nil {
		return nil, nil, nil, err
	}
	l := tcp.Listener(plain)
	defer l.Close()
	if dialed, err = net.DialTCP("tcp", nil, l.Addr().(*net.TCPAddr)); err != nil {
		return nil, nil, nil, err
	}
	if accepted, err = l.Accept(); err != nil {
		return nil, nil, nil, errors.Join(err, dialed.Close())
	}
	return tcp.Conn(dialed), accepted, func() { _, _ = dialed.Close(), accepted.Close() }, nil
}

func open(t *testing.T) (dialed, accepted net.Conn) {
	t.Helper()
	dialed, accepted, stop, err := pipe()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(stop)
	return dialed, accepted
}

func TestItIsAConn(t *testing.T) { nettest.TestConn(t, pipe) }

// Partial writes arrive complete and in order, followed by EOF.
func TestMoreThanASocketHolds(t *testing.T) {
	from, to := open(t)
	sent := make([]byte, 16<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(sent)
	go func() {
		defer from.Close()
		for part := range slices.Chunk(sent, 100_001) {
			if n, err := from.Write(part); n != len(part) || err != nil {
				t.Errorf("%d of %d bytes are written: %v", n, len(part), err)
			}
		}
	}()
	var got bytes.Buffer
	if _, err := got.ReadFrom(to); err != nil || !bytes.Equal(got.Bytes(), sent) {
		t.Errorf("%d bytes arrive of %d, or others: %v", got.Len(), len(sent), err)
	}
}

// A write that times out reports how many bytes the peer receives.
func TestAWriteThatIsCutShort(t *testing.T) {
	from, to := open(t)
	err, written := from.SetWriteDeadline(time.Now().Add(100*time.Millisecond)), 0
	for part := make([]byte, 100_001); err == nil; {
		var n int
		n, err = from.Write(part)
		written += n
	}
	wantError(t, err, "write", os.ErrDeadlineExceeded)
	from.Close()
	if n, err := io.Copy(io.Discard, to); n != int64(written) || err != nil {
		t.Errorf("%d bytes arrive of %d: %v", n, written, err)
	}
}

// Errors match those of package net. Package http, for example, uses the operation's name to detect
// a disconnect.
func TestErrorsAreThoseOfPackageNet(t *testing.T) {
	here, there := open(t)
	if err := errors.Join(there.(interface{ SetLinger(int) error }).SetLinger(0), there.Close()); err != nil {
		t.Fatal(err)
	}
	b := make([]byte, 1)
	_, err := here.Read(b)
	wantError(t, err, "read", syscall.ECONNRESET)
	_, err = here.Write(b)
	wantError(t, err, "write", syscall.EPIPE)
	_, err = there.Read(b)
	wantError(t, err, "read", net.ErrClosed)
}

func wantError(t *testing.T, err error, op string, cause error) {
	t.Helper()
	if failed, ok := errors.AsType[*net.OpError](err); !ok || failed.Op != op || !errors.Is(err, cause) {
		t.Errorf("%v, want a %s that fails with %v", err, op, cause)
	}
}

func TestNothingIsAllocated(t *testing.T) {
	from, to := open(t)
	b := make([]byte, 100)
	if n := memorytest.Allocations(0, 100, func() { _, _ = from.Write(b); _, _ = io.ReadFull(to, b) }); n > 0 {
		t.Errorf("%v allocations for a message", n)
	}
}
