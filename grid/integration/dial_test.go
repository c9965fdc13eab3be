package integration_test

import (
	"context"
	"errors"
	"net"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
)

// countedConn tells when it is closed.
type countedConn struct {
	net.Conn
	open   *atomic.Int32
	closed atomic.Bool
}

func (c *countedConn) Close() error {
	if !c.closed.Swap(true) {
		c.open.Add(-1)
	}
	return c.Conn.Close()
}

// TestClosedHandleLeavesNoConnection: a program may dial and close as often as it
// likes, and the members keep nothing of it.
func TestClosedHandleLeavesNoConnection(t *testing.T) {
	member, ctx := open(t, grid.Config{Listen: "127.0.0.1:0", Gossip: "127.0.0.1:0"})
	var open atomic.Int32
	dial := func(ctx context.Context, addr string) (net.Conn, error) {
		c, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
		if err != nil {
			return nil, err
		}
		open.Add(1)
		return &countedConn{Conn: c, open: &open}, nil
	}
	g, err := grid.DialWith(ctx, dial, member.Node().Addr())
	if err != nil {
		t.Fatal(err)
	}
	seats, err := grid.OpenSpace[seat](ctx, g, "seats")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := seats.Write(ctx, seat{ID: "s1"}); err != nil {
		t.Fatal(err)
	}
	if open.Load() == 0 {
		t.Fatal("the handle has no connection of its own, so this shows nothing")
	}
	if err := g.Close(); err != nil {
		t.Fatal(err)
	}
	if n := open.Load(); n != 0 {
		t.Errorf("%d connections are open after Close", n)
	}
}

// Dial does not wait for a member at a port that speaks something else.
func TestDialNamesAWrongPort(t *testing.T) {
	server := httptest.NewServer(nil)
	defer server.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	_, err := grid.Dial(ctx, server.Listener.Addr().String())
	if ctx.Err() != nil || !errors.Is(err, grid.ErrUnavailable) || errors.Is(err, grid.ErrIndeterminate) || !strings.Contains(err.Error(), "speaks HTTP") {
		t.Errorf("the error is %v", err)
	}
}
