package main

import (
	"bufio"
	"context"
	"crypto/tls"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/internal/network/wire"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
	"github.com/spacegrid/spacegrid/internal/server/serve"
	"github.com/spacegrid/spacegrid/internal/sys/fdlimit"
	"github.com/spacegrid/spacegrid/internal/sys/process"
)

// idleConns is more than a limitedMember has descriptors.
const idleConns = 1100

// limitedMember is a member process with a limit of 1,024 open files.
type limitedMember struct {
	t                            *testing.T
	dir                          string
	redis, http, members, gossip string
}

func startLimitedMember(t *testing.T, name string, flags ...string) *limitedMember {
	t.Helper()
	if fdlimit.Limit() < 6*idleConns {
		t.Skip("the test needs more open files than this process may have")
	}
	addrs, err := lab.FreePorts(t.Context(), portsPerMember)
	if err != nil {
		t.Fatal(err)
	}
	m := &limitedMember{t, t.TempDir(), addrs[0], addrs[1], addrs[2], addrs[3]}
	args := append([]string{
		"-c", `ulimit -n 1024 && exec spacegrid serve "$@"`, "sh", "--name", name, "--dir", filepath.Join(m.dir, "data"), "--partitions", "4",
		"--resp", m.redis, "--http", m.http, "--listen", m.members, "--gossip", m.gossip,
	}, flags...)
	p, err := process.StartCommand(name, filepath.Join(m.dir, "log"), exec.CommandContext(t.Context(), "sh", args...))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.Kill)
	for end := time.Now().Add(scriptPatience); !strings.Contains(m.log(), "ready in"); time.Sleep(scriptPause) {
		if time.Now().After(end) {
			t.Fatalf("%s is not ready:\n%s", name, m.log())
		}
	}
	return m
}

func (m *limitedMember) log() string {
	b, err := os.ReadFile(filepath.Join(m.dir, "log"))
	if err != nil {
		m.t.Fatal(err)
	}
	return string(b)
}

// connect opens a connection that lasts as long as the test, and sends text.
func (m *limitedMember) connect(addr, text string) net.Conn {
	m.t.Helper()
	nc, err := new(net.Dialer).DialContext(m.t.Context(), "tcp", addr)
	if err == nil {
		m.t.Cleanup(func() { nc.Close() })
		err = nc.SetDeadline(time.Now().Add(scriptPatience))
	}
	if err == nil {
		_, err = io.WriteString(nc, text)
	}
	if err != nil {
		m.t.Fatalf("%v\n%s", err, m.log())
	}
	return nc
}

// flood opens idle connections that have sent text, and returns the last.
func (m *limitedMember) flood(addr, text string) (last net.Conn) {
	m.t.Helper()
	for range idleConns {
		last = m.connect(addr, text)
	}
	return last
}

// wantAnswer sends a request, and checks all that comes until the connection ends.
func (m *limitedMember) wantAnswer(nc net.Conn, request, want string) {
	m.t.Helper()
	_, _ = io.WriteString(nc, request) // the member may have closed it already
	if got, err := io.ReadAll(nc); !strings.Contains(string(got), want) {
		m.t.Errorf("got %q, %v; want %q", got, err, want)
	}
}

// run runs a command line, and returns what it printed.
func (m *limitedMember) run(args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(m.t.Context(), scriptPatience)
	defer cancel()
	out, err := exec.CommandContext(ctx, "spacegrid", args...).CombinedOutput()
	return string(out), err
}

// wantFilesToOpen has the member write a copy of its store, which takes new descriptors.
func (m *limitedMember) wantFilesToOpen(flags ...string) {
	m.t.Helper()
	if out, err := m.run(append([]string{"store", "snapshot", filepath.Join(m.dir, "copy")}, flags...)...); err != nil {
		m.t.Errorf("%v: %s", err, out)
	}
	if log := m.log(); strings.Contains(log, "too many open files") || !strings.Contains(log, "limit=1024 reserved=512") {
		m.t.Error(log)
	}
}

// Idle connections to any port leave the descriptors that the disk and other members need, and
// the excess is told why it is refused.
func TestIdleConnectionsLeaveAReserve(t *testing.T) {
	t.Parallel()
	m := startLimitedMember(t, "m1")
	early := m.connect(m.redis, "PING\r\n")
	m.wantAnswer(m.flood(m.redis, ""), "", "-ERR max number of clients reached")
	m.wantAnswer(m.flood(m.http, ""), "", "TOO_MANY_CONNECTIONS")
	m.wantAnswer(m.connect(m.http, ""), "GET /v1/ws HTTP/1.1\r\nHost: localhost\r\nUpgrade: websocket\r\n\r\n", "TOO_MANY_CONNECTIONS")
	m.flood(m.gossip, "")
	m.flood(m.members, "")
	m.wantFilesToOpen("--addr", m.members)

	clientPing := wire.AppendFrame([]byte("SPGD\x01\x04\x00\x00"), wire.KindPing, 1, nil)
	m.wantAnswer(m.flood(m.members, string(clientPing)), "", "SPGF")
	if out, err := m.run("spaces", "--addr", m.members, "--timeout", "1s"); err == nil || !strings.Contains(out, "as many connections as it takes") {
		t.Errorf("a client beyond the limit: %v, %s", err, out)
	}
	joined := startLimitedMember(t, "m2", "--join", m.gossip)
	replies := bufio.NewReader(joined.connect(joined.redis, "SET a 1\r\n"))
	if reply, err := replies.ReadString('\n'); reply != "+OK\r\n" {
		t.Errorf("a write through a member that has joined meanwhile: %q, %v", reply, err)
	}
	m.wantAnswer(early, "SET b 1\r\nQUIT\r\n", "+PONG\r\n+OK\r\n+OK")
}

// In a secured grid the same holds for connections that have not logged in or begun TLS.
func TestIdleConnectionsLeaveAReserveInASecuredGrid(t *testing.T) {
	t.Parallel()
	m := startLimitedMember(t, "m1", "--secure")
	secured := func(addr string) net.Conn {
		return tls.Client(m.connect(addr, ""), &tls.Config{InsecureSkipVerify: true}) //nolint:gosec // the member of this test
	}
	m.wantAnswer(m.flood(m.redis, ""), "", "-ERR max number of clients reached")
	m.wantAnswer(secured(m.redis), "PING\r\n", "-ERR max number of clients reached")
	m.wantAnswer(secured(m.http), "GET /v1/spaces HTTP/1.1\r\nHost: localhost\r\n\r\n", "TOO_MANY_CONNECTIONS")
	m.flood(m.http, "")
	m.flood(m.members, "")
	m.wantFilesToOpen("--admin", filepath.Join(m.dir, "data"))
}

// The doctor asks for room for all ports together.
func TestDoctorCountsAllPorts(t *testing.T) {
	if f := checkOpenFiles(20_000); f.Result != foundWarning || !strings.Contains(f.Says, "37168") {
		t.Errorf("%+v", f)
	}
	if f := checkOpenFiles(serve.EnoughFiles); f.Result != foundOK {
		t.Errorf("%+v", f)
	}
}
