package web

import (
	"bytes"
	"fmt"
	"net"

	"github.com/spacegrid/spacegrid/internal/sys/fdlimit"
)

// admits reports whether there is room for a new connection: below Limits.Connections, and
// outside the file descriptors that are reserved for the disk and for other members.
func (s *Server) admits(nc net.Conn) bool {
	return s.open.Load() < int64(s.limits.Connections) && !fdlimit.Reserved(nc)
}

// refusalResponse is the whole response to a connection that is not admitted. A liveness probe
// still succeeds, because a restart is no cure for too many clients.
func refusalResponse(request []byte) string {
	const format = "HTTP/1.1 %s\r\nConnection: close\r\nCache-Control: no-store\r\nContent-Type: %s\r\nContent-Length: %d\r\n\r\n%s"
	if bytes.HasPrefix(request, []byte("GET /healthz ")) {
		return fmt.Sprintf(format, "200 OK", "text/plain; charset=utf-8", len("ok\n"), "ok\n")
	}
	body := append(mustJSON(problem(codeTooMany, "")), '\n')
	return fmt.Sprintf(format, "503 Service Unavailable\r\nRetry-After: "+retryAfter, "application/problem+json", len(body), body)
}
