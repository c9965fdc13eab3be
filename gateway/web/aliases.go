package web

import "github.com/spacegrid/spacegrid/internal/live"

// SocketLimits bounds WebSocket connections. A zero field means its default.
type SocketLimits = live.SocketLimits
