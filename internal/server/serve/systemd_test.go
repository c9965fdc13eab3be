package serve

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
)

// The first of three members tells systemd that it is ready once its ports are open, without the
// others, and that it is stopping. With --log-format json, every line is JSON and none has a token.
func TestFirstMemberUnderSystemd(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv("NOTIFY_SOCKET", "notify")
	systemd, listenErr := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: "notify", Net: "unixgram"})
	addrs, portsErr := lab.FreePorts(t.Context(), 2)
	out, err := os.Create("log")
	if err := errors.Join(listenErr, portsErr, err); err != nil {
		t.Fatal(err)
	}
	defer systemd.Close()
	defer out.Close()
	p, err := loadSettings(t, `{dir: data, secure: true, expect: 3, log-format: json, resp: "-", http: "-"}`, "--listen", addrs[0], "--gossip", addrs[1])
	if err != nil {
		t.Fatal(err)
	}
	p.Out = out
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- p.RunMember(ctx) }()
	expect := func(want string) {
		t.Helper()
		state := make([]byte, 64)
		systemd.SetReadDeadline(time.Now().Add(time.Minute))
		if n, err := systemd.Read(state); string(state[:max(n, 0)]) != want {
			t.Errorf("systemd got %q, %v; want %s", state, err, want)
		}
	}
	expect("READY=1")
	if conn, err := net.Dial("tcp", addrs[0]); err != nil {
		t.Error(err)
	} else {
		conn.Close()
	}
	stop()
	expect("STOPPING=1")
	if err := <-ended; err != nil {
		t.Error(err)
	}
	log, err := os.ReadFile("log")
	if err != nil || !strings.Contains(string(log), `"msg":"made a certificate authority`) || strings.Contains(string(log), "sgj_") {
		t.Errorf("%v: %s", err, log)
	}
	for line := range strings.Lines(string(log)) {
		if !json.Valid([]byte(line)) {
			t.Errorf("not JSON: %s", line)
		}
	}
}
