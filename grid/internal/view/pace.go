package view

import (
	"context"
	"time"

	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

const (
	// unpacedClients is the number of clients of a view that a member serves without pauses.
	unpacedClients = 2
	// Each further client adds pausePerClient, up to maxPause.
	pausePerClient = 5 * time.Millisecond
	maxPause       = 20 * time.Millisecond
)

// pace pauses a client's stream after a message, so that the changes that follow share the next one. Otherwise
// every write wakes every client, and with many workers that costs more than their calls. A change after a quiet
// time is sent at once, and a stream that is catching up does not pause.
func (r *relay) pace(ctx context.Context, sent []byte) {
	if extra := r.clients.Load() - unpacedClients; extra > 0 && len(sent) < messageBytes {
		backoff.Pause(ctx, min(time.Duration(extra)*pausePerClient, maxPause))
	}
}
