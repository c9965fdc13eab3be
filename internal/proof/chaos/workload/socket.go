package workload

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/gorilla/websocket"
)

const (
	// maxMessage bounds a message that is read.
	maxMessage = 4 << 20
	// socketCredit is how many events a member may send ahead.
	socketCredit = 500
	// handshakeTime bounds the way to a watch.
	handshakeTime = 5 * time.Second
)

// ErrMessage is in the errors of [Socket.Next] that a member is to blame for: what it has
// sent is not of the protocol.
var ErrMessage = errors.New("workload: a member has sent what is no message")

// Socket is one watch over WebSocket, in the protocol grid.v1. It shows every message as
// the member has sent it, for somebody who judges the order of changes and what is told
// twice. Applications use gateway/web/wsclient, which goes on elsewhere when a connection
// is lost and passes over what it has yielded before.
type Socket struct {
	ws    *websocket.Conn
	given int // events since the member was last given credit
}

// SocketFrame is a message of a member, as far as it matters here.
type SocketFrame struct {
	T         string        `json:"t"`
	Resumed   bool          `json:"resumed"`
	Partition *int          `json:"partition"`
	Reason    string        `json:"reason"`
	Message   string        `json:"message"`
	Name      string        `json:"name"`
	Retryable bool          `json:"retryable"`
	Cursor    string        `json:"cursor"`
	Entries   []SocketEvent `json:"entries"`
	Events    []SocketEvent `json:"events"`
}

// SocketEvent is a change, or an entry of a snapshot.
type SocketEvent struct {
	Op        string       `json:"op"`
	Partition int          `json:"partition"`
	Seq       uint64       `json:"seq"`
	Previous  uint64       `json:"previous"`
	Key       string       `json:"key"`
	Value     watchedEntry `json:"value"`
}

// OpenSocket connects to a member's HTTP door (host:port) and watches a space, from a cursor
// or, if that is empty, from its content. dial makes the connection; nil is plain TCP.
func OpenSocket(ctx context.Context, dial func(ctx context.Context, addr string) (net.Conn, error), addr, space, from string) (*Socket, error) {
	ctx, cancel := context.WithTimeout(ctx, handshakeTime)
	defer cancel()
	d := websocket.Dialer{Subprotocols: []string{"grid.v1"}}
	if dial != nil {
		d.NetDialContext = func(ctx context.Context, _, addr string) (net.Conn, error) { return dial(ctx, addr) }
	}
	ws, response, err := d.DialContext(ctx, "ws://"+addr+"/v1/ws", nil)
	if response != nil {
		defer response.Body.Close()
	}
	switch {
	case err != nil && response != nil:
		return nil, fmt.Errorf("workload: the door did not open a socket: %s: %w", response.Status, err)
	case err != nil:
		return nil, err
	}
	ws.SetReadLimit(maxMessage)
	if from == "" {
		from = "snapshot"
	}
	deadline, _ := ctx.Deadline()
	err = errors.Join(
		ws.SetWriteDeadline(deadline),
		ws.WriteJSON(map[string]any{"t": "hello", "client": "chaos"}),
		ws.WriteJSON(map[string]any{"t": "watch", "id": 1, "space": space, "from": from, "credit": socketCredit, "batch_ms": 0}),
		ws.SetWriteDeadline(time.Time{}))
	if err != nil {
		return nil, errors.Join(err, ws.Close())
	}
	return &Socket{ws: ws}, nil
}

// Next blocks until there is another message. The member may send as much again as was
// taken before.
func (s *Socket) Next() (*SocketFrame, error) {
	if s.given >= socketCredit/2 {
		if err := s.ws.WriteJSON(map[string]any{"t": "credit", "id": 1, "n": s.given}); err != nil {
			return nil, err
		}
		s.given = 0
	}
	_, b, err := s.ws.ReadMessage()
	if err != nil {
		return nil, err
	}
	f := &SocketFrame{}
	if err := json.Unmarshal(b, f); err != nil {
		return nil, fmt.Errorf("%w: %w: %.200s", ErrMessage, err, b)
	}
	s.given += len(f.Entries) + len(f.Events)
	return f, nil
}

// Close ends the connection without a word, as a client that died. It ends a call of Next.
func (s *Socket) Close() { _ = s.ws.Close() }
