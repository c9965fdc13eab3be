package web

import (
	"bytes"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gobwas/ws"
	"github.com/gorilla/websocket"

	"github.com/spacegrid/spacegrid/internal/proof/accesstest"
)

// bare is a client that writes and reads frames, and has no buffer.
type bare struct {
	t *testing.T
	io.ReadWriteCloser
}

func dialBare(t *testing.T, url string, secure *tls.Config) (bare, net.Conn) {
	t.Helper()
	conn, resp, err := (&websocket.Dialer{Subprotocols: []string{subprotocol}, TLSClientConfig: secure}).DialContext(t.Context(), url, nil)
	accesstest.Must(t, err)
	resp.Body.Close()
	accesstest.Must(t, conn.NetConn().SetDeadline(time.Now().Add(time.Minute)))
	return bare{t, conn.NetConn()}, conn.NetConn()
}

func masked(op ws.OpCode, last bool, payload string) []byte {
	return ws.MustCompileFrame(ws.MaskFrameWith(ws.NewFrame(op, last, []byte(payload)), [4]byte{1, 2, 3, 4}))
}

func text(payload string) []byte { return masked(ws.OpText, true, payload) }

func (b bare) send(frames ...[]byte) {
	b.t.Helper()
	_, err := b.Write(slices.Concat(frames...))
	accesstest.Must(b.t, err)
}

// await reads up to a frame of a kind that has some bytes in it, and returns its payload.
func (b bare) await(op ws.OpCode, part string) string {
	b.t.Helper()
	for {
		var payload bytes.Buffer
		h, err := ws.ReadHeader(b)
		if err == nil {
			_, err = io.CopyN(&payload, b, h.Length)
		}
		if err != nil {
			b.t.Fatalf("no frame %d with %q: %v", op, part, err)
		}
		if h.OpCode == op && strings.Contains(payload.String(), part) {
			return payload.String()
		}
	}
}

// Frames are heeded as RFC 6455 says, with and without TLS, and wherever a client pauses for so
// long that its reader parks.
func TestFrames(t *testing.T) {
	code := func(c ws.StatusCode) string { return string(ws.NewCloseFrameBody(c, "")) }
	ping, long := text(`{"t":"ping"}`), `{"t":"ping"`+strings.Repeat(" ", 900)
	cases := []struct {
		name   string
		bursts [][]byte
		op     ws.OpCode
		answer string // its beginning
	}{
		{"a pause in header, mask and payload", [][]byte{ping[:1], ping[1:4], ping[4:9], ping[9:]}, ws.OpText, `{"t":"pong"}`},
		{"fragments around a ping", [][]byte{masked(ws.OpText, false, `{"t":`), masked(ws.OpPing, true, ""), masked(ws.OpContinuation, true, `"ping"}`)}, ws.OpText, `{"t":"pong"}`},
		{"more than a buffer at once", [][]byte{slices.Concat(text(long+"}"), text(long+"}"), masked(ws.OpPing, true, "last"))}, ws.OpPong, "last"},
		{"a ping after a pong", [][]byte{masked(ws.OpPong, true, ""), masked(ws.OpPing, true, "x")}, ws.OpPong, "x"},
		{"a close", [][]byte{masked(ws.OpClose, true, code(1001)+"away")}, ws.OpClose, code(1001)},
		{"a close without a code", [][]byte{masked(ws.OpClose, true, "")}, ws.OpClose, ""},
		{"a close with a reserved code", [][]byte{masked(ws.OpClose, true, code(1005))}, ws.OpClose, code(1002)},
		{"a close for a restart", [][]byte{masked(ws.OpClose, true, code(1012))}, ws.OpClose, code(1012)},
		{"a close beyond all codes", [][]byte{masked(ws.OpClose, true, code(5000))}, ws.OpClose, code(1002)},
		{"a close with half a code", [][]byte{masked(ws.OpClose, true, "x")}, ws.OpClose, code(1002)},
		{"a close whose reason is not UTF-8", [][]byte{masked(ws.OpClose, true, code(1000)+"\xff")}, ws.OpClose, code(1007)},
		{"a text that is not UTF-8", [][]byte{text("{\"t\":\"\xff\"}")}, ws.OpClose, code(1007)},
		{"a character in two fragments", [][]byte{masked(ws.OpText, false, "\xc3"), masked(ws.OpContinuation, true, "\xa4")}, ws.OpClose, code(4400)},
		{"fragments beyond the limit", [][]byte{masked(ws.OpText, false, long), masked(ws.OpContinuation, false, long)}, ws.OpClose, code(4413)},
		{"a declared terabyte", [][]byte{{0x81, 0xff, 0, 0, 1, 0, 0, 0, 0, 0, 1, 2, 3, 4}}, ws.OpClose, code(4413)},
		{"no mask", [][]byte{ws.MustCompileFrame(ws.NewTextFrame([]byte("{}")))}, ws.OpClose, code(1002)},
		{"a message within a message", [][]byte{masked(ws.OpText, false, "{"), ping}, ws.OpClose, code(1002)},
		{"a continuation of nothing", [][]byte{masked(ws.OpContinuation, true, "}")}, ws.OpClose, code(1002)},
	}
	h := newBroadcastFixture(t, openGrid(t), SocketLimits{FrameBytes: 1000})
	secured := httptest.NewTLSServer(h.server)
	t.Cleanup(secured.Close)
	for _, url := range []string{h.url, "ws" + secured.URL[4:] + "/v1/ws"} {
		for _, x := range cases {
			t.Run(url[:3]+" "+x.name, func(t *testing.T) {
				t.Parallel()
				b, _ := dialBare(t, url, secured.Client().Transport.(*http.Transport).TLSClientConfig)
				defer b.Close()
				b.send(text(`{"t":"hello"}`))
				b.await(ws.OpText, "welcome")
				for _, burst := range x.bursts {
					time.Sleep(2 * parkAfter)
					b.send(burst)
				}
				if got := b.await(x.op, ""); !strings.HasPrefix(got, x.answer) || x.answer == "" && got != "" {
					t.Errorf("the answer is %q, want %q", got, x.answer)
				}
			})
		}
	}
}

// The subprotocol is found in any header line, and a client of another version is told ours.
func TestHandshake(t *testing.T) {
	h := newBroadcastFixture(t, openGrid(t), SocketLimits{})
	for version, want := range map[string]int{"13": http.StatusSwitchingProtocols, "8": http.StatusBadRequest} {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http"+h.url[2:], http.NoBody)
		accesstest.Must(t, err)
		r.Header = http.Header{
			"Connection": {"Upgrade"}, "Upgrade": {"websocket"}, "Sec-Websocket-Key": {"AAAAAAAAAAAAAAAAAAAAAA=="},
			"Sec-Websocket-Version": {version}, "Sec-Websocket-Protocol": {"chat", subprotocol},
		}
		resp, err := http.DefaultClient.Do(r)
		accesstest.Must(t, err)
		resp.Body.Close()
		if got := resp.Header.Get("Sec-WebSocket-Protocol") + resp.Header.Get("Sec-WebSocket-Version"); resp.StatusCode != want || got != map[string]string{"13": subprotocol, "8": "13"}[version] {
			t.Errorf("version %s: %s, %v", version, resp.Status, resp.Header)
		}
	}
	http.DefaultClient.CloseIdleConnections()
}
