package delay

import (
	"bytes"
	"crypto/rand"
	"io"
	"net"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/spacegrid/spacegrid/grid/cluster"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// Through a member's dialer and through a proxy, a reply takes at least the round trip. All bytes arrive
// in order, also if the server closes the connection right after its last write.
func TestRoundTrip(t *testing.T) {
	const roundTrip = 30 * time.Millisecond
	for name, dial := range map[string]func(*testing.T, string) (net.Conn, error){
		"member": func(t *testing.T, addr string) (net.Conn, error) {
			var n cluster.NodeConfig
			Tune(roundTrip)(&n)
			return n.Network.Dial(t.Context(), addr)
		},
		"proxy": func(t *testing.T, addr string) (net.Conn, error) {
			p, err := NewProxy(t.Context(), addr, roundTrip)
			if err != nil {
				return nil, err
			}
			t.Cleanup(p.Close)
			return net.Dial("tcp", p.Addr())
		},
	} {
		t.Run(name, func(t *testing.T) {
			sent := make([]byte, 3*chunkBytes+1)
			rand.Read(sent)
			conn, err := dial(t, echo(t, int64(len(sent))))
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			begun := time.Now()
			if _, err := conn.Write(sent); err != nil {
				t.Fatal(err)
			}
			got, err := io.ReadAll(conn)
			if took := time.Since(begun); err != nil || took < roundTrip || !bytes.Equal(got, sent) {
				t.Errorf("%d of %d bytes came back after %v: %v", len(got), len(sent), took, err)
			}
		})
	}
}

// echo starts a server that returns n bytes to one client.
func echo(t *testing.T, n int64) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	go func() {
		if conn, err := l.Accept(); err == nil {
			_, _ = io.CopyN(conn, conn, n) // the client checks what arrives
			conn.Close()
		}
	}()
	return l.Addr().String()
}
