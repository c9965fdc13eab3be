package dispatch

import (
	"context"
	"encoding/json"
	"net"
	"testing"

	"github.com/spacegrid/spacegrid/internal/network/tracing"
	"github.com/spacegrid/spacegrid/internal/network/wire"
)

type namedSelf struct{ Self }

func (namedSelf) Name() string { return "m1" }

// A member sends a trace only to a worker whose offers say that it understands one. A worker of an earlier
// release would refuse the call.
func TestOlderWorkerGetsNoTrace(t *testing.T) {
	near, far := net.Pipe()
	echo := func(_ context.Context, _ uint8, request []byte) ([]byte, error) {
		return Reply{Body: request}.encode(), nil
	}
	go wire.NewServer(wire.ServerConfig{Handle: echo, MaxFrame: maxFrame}).Serve(far)
	l := &link{d: New(Config{Self: namedSelf{}}), conn: wire.NewConn(near, maxFrame), kind: workerKind}
	defer l.conn.Close()
	ctx := new(tracing.Carrier).With(t.Context(), tracing.ParseHeaders("00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01", ""), nil)
	for answer, want := range map[string]kind{`{"generation":1,"units":{}}`: kindForward, `{"generation":1,"traces":true,"units":{}}`: kindTraced} {
		var got offers
		if err := json.Unmarshal([]byte(answer), &got); err != nil {
			t.Fatal(err)
		}
		l.update(&got)
		if r := l.send(ctx, &call{unit: "shop"}); r.Status != OK || r.Body[0] != want {
			t.Errorf("after %s the request is %q", answer, r.Body)
		}
	}
}
