package main

import (
	"io"
	"net"
	"net/http"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
)

// A member that listens on all addresses, as in a container, tells others the advertised
// one. Asked to stop, it fails /readyz and serves on; asked again, it stops.
func TestMemberInAContainer(t *testing.T) {
	t.Parallel()
	addrs, err := lab.FreePorts(t.Context(), portsPerMember)
	if err != nil {
		t.Fatal(err)
	}
	const shop = "https://shop.example"
	args := []string{"serve", "--insecure", "--drain-delay", "1h", "--allow-origin", shop}
	var told []string
	for i, flag := range []string{"--resp", "--http", "--listen", "--gossip"} {
		_, port, _ := net.SplitHostPort(addrs[i])
		args, told = append(args, flag, ":"+port), append(told, "localhost:"+port)
	}
	for mistake, advice := range map[string]string{
		"":                           "--advertise HOST",
		"--advertise 0.0.0.0":        "not a connectable address",
		"--advertise localhost:7381": "say only localhost",
		"--allow-origin shop":        "https://host",
	} {
		out, err := exec.CommandContext(t.Context(), "spacegrid", append(args, strings.Fields(mistake)...)...).CombinedOutput()
		if err == nil || !strings.Contains(string(out), advice) {
			t.Errorf("with %q: %v: %s", mistake, err, out)
		}
	}
	member := startRead(t, append(args, "--advertise", "localhost")...)
	await := func(status int, method, path string) string {
		t.Helper()
		for end := time.Now().Add(scriptPatience); ; time.Sleep(scriptPause) {
			req, _ := http.NewRequestWithContext(t.Context(), method, "http://"+addrs[1]+path, strings.NewReader("{}"))
			req.Header.Set("Origin", shop)
			res, err := http.DefaultClient.Do(req)
			if err != nil {
				t.Fatal(err)
			}
			body, _ := io.ReadAll(res.Body)
			res.Body.Close()
			if res.StatusCode == status {
				return string(body)
			}
			if time.Now().After(end) {
				t.Fatalf("%s %s: %d %s", method, path, res.StatusCode, body)
			}
		}
	}
	if out, err := exec.CommandContext(t.Context(), "spacegrid", "write", "default", "a", "1", "--addr", addrs[2]).CombinedOutput(); err != nil {
		t.Fatalf("write: %v\n%s", err, out)
	}
	await(200, "GET", "/readyz")
	members := await(200, "GET", "/v1/members")
	for _, addr := range told[:3] {
		if !strings.Contains(members, addr) {
			t.Errorf("%s is not in %s", addr, members)
		}
	}
	if err := member.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	await(503, "GET", "/readyz")
	await(204, "PUT", "/v1/spaces/default/entries/late")
	stopInPeace(t, member)
}
