package live

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"net"
	"slices"
	"strings"
	"testing"

	"github.com/gobwas/ws"
)

// FuzzClientFrame: whatever a client sends is a message with all its members in
// range, or a closeError with a reason that fits into a close message.
func FuzzClientFrame(f *testing.F) {
	for _, seed := range []string{
		`{"t":"hello","client":"x"}`, `{"t":"watch","id":1,"space":"a","template":{"b":1},"from":"now","credit":5,"batch_ms":20}`,
		`{"t":"credit","id":1,"n":5}`, `{"t":"unwatch","id":4294967296}`, `{"t":"ping"}{}`, `[]`, `null`, `{"t":"watch","id":1,"space":"a","credit":-1}`,
	} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		if frame, err := parseClientFrame(b, decodeFromPage); err == nil && (frame.T == "publish" || frame.T == "subscribe" ||
			frame.Where != "" || frame.Template != nil || frame.Before || frame.Claims || frame.Elements || frame.Consistent) {
			t.Fatalf("a page may send %+v", frame)
		}
		frame, err := parseClientFrame(b, json.Unmarshal)
		if err != nil {
			var breach *closeError
			if !errors.As(err, &breach) || breach.code != closeBadFrame || len(breach.reason) == 0 || len(breach.reason) > 123 {
				t.Fatalf("%v", err)
			}
			return
		}
		if len(frame.Client) > maxClientName || frame.Credit < 0 || frame.T != "hello" && frame.T != "ping" && frame.ID == 0 {
			t.Fatalf("%+v", frame)
		}
	})
}

func masked(op ws.OpCode, last bool, payload string) []byte {
	return appendFrame(nil, ws.MaskFrameWith(ws.NewFrame(op, last, []byte(payload)), [4]byte{1, 2, 3, 4}))
}

// FuzzFrames: whatever a client sends, no message is longer than the limit, and reading ends with
// the bytes or with a closeError.
func FuzzFrames(f *testing.F) {
	f.Add(slices.Concat(masked(ws.OpText, false, "a"), masked(ws.OpPing, true, "b"), masked(ws.OpContinuation, true, "c"), masked(ws.OpClose, true, "")))
	f.Add(masked(ws.OpText, true, strings.Repeat("x", 200)))
	f.Fuzz(func(t *testing.T, sent []byte) {
		const most = 100
		nc, _ := net.Pipe()
		defer nc.Close()
		c := newSocket(&Server{limits: SocketLimits{FrameBytes: most}.withDefaults()}, nc)
		c.out.wakes.Store(1) // there is no writer
		for r := bufio.NewReader(bytes.NewReader(sent)); ; {
			message, err := c.next(r)
			switch {
			case len(message) > most:
				t.Fatalf("a message of %d bytes", len(message))
			case err == nil:
			case c.closeErrorOf(err) != nil, errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
				return
			default:
				t.Fatal(err)
			}
		}
	})
}
