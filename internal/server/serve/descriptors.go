package serve

import (
	"log/slog"
	"net"

	"github.com/spacegrid/spacegrid/internal/sys/fdlimit"
)

// The default connection limits of the ports.
const (
	redisConns     = 10_000
	httpConns      = 10_000
	webSocketConns = 10_000
	memberConns    = 4096 + 1024 // served, and in their TLS handshake
)

// EnoughFiles is the limit of open files at which every port can take all its connections.
const EnoughFiles = redisConns + httpConns + webSocketConns + memberConns + fdlimit.MaxReserve

// logFileLimit says how many connections the limit of open files leaves room for.
func logFileLimit(log *slog.Logger) {
	limit := fdlimit.Limit()
	reserve := fdlimit.Reserve(limit)
	log.Info("limit of open files", "limit", limit, "reserved", reserve, "max_client_connections", limit-reserve)
}

// limitStartup keeps connections out of the reserved descriptors while the member starts. Later
// the HTTP server does that itself.
func limitStartup(l net.Listener) net.Listener {
	const refusal = "HTTP/1.0 503 Service Unavailable\r\nRetry-After: 1\r\n\r\nthe member is starting, and has as many connections as it takes\n"
	return fdlimit.Listener(l, func(nc net.Conn) bool { return !fdlimit.Reserved(nc) }, func([]byte) string { return refusal })
}
