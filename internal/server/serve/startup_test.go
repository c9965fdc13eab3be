package serve

import (
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"testing"
)

// Probes are answered before the member is open, and any other request once it is.
func TestLobbyAnswersProbesAndKeepsTheRest(t *testing.T) {
	l, err := Listen("127.0.0.1:0", "http", "--http")
	if err != nil {
		t.Fatal(err)
	}
	y := newStartupHandler(l, slog.New(slog.DiscardHandler))
	ask := func(path string) net.Conn {
		c, err := net.Dial("tcp", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		fmt.Fprintf(c, "GET %s HTTP/1.0\r\n\r\n", path)
		return c
	}
	hear := func(c net.Conn, want string) {
		t.Helper()
		defer c.Close()
		if got, _ := io.ReadAll(c); !strings.Contains(string(got), want) {
			t.Errorf("the answer lacks %q: %s", want, got)
		}
	}
	early := ask("/v1/spaces")
	hear(ask("/healthz"), "200 OK")
	hear(ask("/readyz"), "503 Service Unavailable")
	hear(ask("/metrics"), "spacegrid_member_ready 0")

	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "the door") })}
	y.handOver(server.Handler)
	served := make(chan error)
	go func() { served <- server.Serve(y) }()
	hear(early, "the door")
	hear(ask("/readyz"), "the door")
	server.Close()
	<-served
	y.shutDown(t.Context())
	if l.Close() == nil {
		t.Error("the port was still open")
	}
}
