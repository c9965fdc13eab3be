package bench

import (
	"context"
	"encoding/base64"
	"fmt"
	"net/http"
	"sync"

	"github.com/gorilla/websocket"
)

// broadcaster is the usual way to tell many over WebSocket: each message is framed once, and each
// connection has a queue and a goroutine that writes. It has no cursors, filters or credit.
type broadcaster struct {
	mu     sync.Mutex
	queues []chan *websocket.PreparedMessage
}

func (b *broadcaster) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	conn, err := new(websocket.Upgrader).Upgrade(w, r, nil)
	if err != nil {
		return // it has answered
	}
	defer conn.Close()
	queue := make(chan *websocket.PreparedMessage, fanRound)
	b.mu.Lock()
	b.queues = append(b.queues, queue)
	b.mu.Unlock()
	err = conn.WriteJSON(map[string]string{"t": "watching"})
	for message := range queue {
		if err == nil {
			err = conn.WritePreparedMessage(message)
		}
	}
}

// Do tells everybody of writes.
func (b *broadcaster) Do(_ context.Context, ops []Op) (Outcome, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for i, op := range ops {
		text := fmt.Appendf(nil, `{"seq":%d,"key":%q,"value":%q}`, i, op.Key, base64.StdEncoding.EncodeToString(op.Value))
		message, err := websocket.NewPreparedMessage(websocket.TextMessage, text)
		if err != nil {
			return Outcome{}, err
		}
		for _, queue := range b.queues {
			queue <- message
		}
	}
	return Outcome{}, nil
}

// Close ends the connections.
func (b *broadcaster) Close() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, queue := range b.queues {
		close(queue)
	}
	return nil
}
