// Package natstest runs a real nats-server for tests, and reads from it with a client of its own that
// speaks the text protocol. What the tests see therefore does not depend on the library that the sink
// uses. The server is built from the module in the directory server, which takes a minute the first time.
package natstest

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/internal/sys/ports"
	"github.com/spacegrid/spacegrid/internal/sys/process"
)

// patience limits every wait for the server.
const patience = time.Minute

// Build builds the server unless it is cached, and returns its path. Start calls it too.
var Build = sync.OnceValues(func() (string, error) {
	run := func(dir string, args ...string) (string, error) {
		cmd := exec.CommandContext(context.Background(), "go", args...) //nolint:gosec // the arguments are constants
		cmd.Dir, cmd.Stderr = dir, os.Stderr
		out, err := cmd.Output()
		return strings.TrimSpace(string(out)), err
	}
	mod, err := run("", "env", "GOMOD")
	if err != nil {
		return "", err
	}
	// Unlike go tool, go run follows GOFLAGS, and so reuses the standard library that the tests were built with.
	// The first call puts the program into the build cache, and the second prints its path there.
	dir := filepath.Join(filepath.Dir(mod), "internal", "connect", "natstest", "server")
	args := []string{"run", "-exec", "echo", "github.com/nats-io/nats-server/v2"}
	_, err = run(dir, args...)
	if err != nil {
		return "", err
	}
	return run(dir, args...)
})

// Server is a nats-server with JetStream on the loopback interface. It ends with its test.
type Server struct {
	// Addr is its host and port.
	Addr string

	t       testing.TB
	dir     string
	process *process.Process
}

// Start starts a server and waits until it accepts connections. config is added to its configuration
// file, and jetstream to the block of that name.
func Start(t testing.TB, config, jetstream string) *Server {
	t.Helper()
	addrs, err := ports.Free(t.Context(), 1)
	if err != nil {
		t.Fatal(err)
	}
	s := &Server{Addr: addrs[0], t: t, dir: t.TempDir()}
	config = fmt.Sprintf("listen: %q\njetstream {\nstore_dir: %q\n%s\n}\n%s\n", s.Addr, s.dir, jetstream, config)
	if err := os.WriteFile(filepath.Join(s.dir, "config"), []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Kill)
	s.Restart()
	return s
}

// URL returns the server's address for a sink.
func (s *Server) URL() string { return "nats://" + s.Addr }

// Kill ends the server with SIGKILL, if it runs, and waits for it.
func (s *Server) Kill() {
	if s.process != nil {
		s.process.Kill()
	}
}

// Restart starts a server that was killed, with its data, and waits until it accepts connections.
func (s *Server) Restart() {
	s.t.Helper()
	path, err := Build()
	if err != nil {
		s.t.Fatalf("build nats-server: %v", err)
	}
	cmd := exec.CommandContext(s.t.Context(), path, "-c", filepath.Join(s.dir, "config")) //nolint:gosec // built above
	if s.process, err = process.StartCommand("nats-server", filepath.Join(s.dir, "log"), cmd); err != nil {
		s.t.Fatal(err)
	}
	for deadline := time.Now().Add(patience); ; time.Sleep(10 * time.Millisecond) {
		nc, err := new(net.Dialer).DialContext(s.t.Context(), "tcp", s.Addr)
		if err == nil {
			nc.Close()
			return
		}
		if time.Now().After(deadline) {
			s.t.Fatalf("nats-server does not start: %v\n%s", err, s.process.Tail())
		}
	}
}
