//go:build proof

package closed

import (
	"net"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/internal/proof/binarytest"
	"github.com/spacegrid/spacegrid/internal/proof/programtest"
)

// ownNetwork is set for a test that runs again in a network namespace of its own.
const ownNetwork = "SPACEGRID_TEST_OWN_NETWORK"

// A page whose name has been pointed at a member beyond loopback could write to the first
// release. A closed grid refuses that name, even with a token.
func TestRebinding(t *testing.T) {
	old, now := place(t), place(t)
	programtest.Need(t, "ip")
	if os.Getenv(ownNetwork) == "" {
		again := exec.Command("unshare", "--map-root-user", "--net", os.Args[0],
			"-test.v", "-test.run=^TestRebinding$", "-closed", "-released", *released)
		again.Env = append(os.Environ(), ownNetwork+"=1")
		if out, err := again.CombinedOutput(); err != nil {
			t.Fatalf("%v:\n%s", err, out)
		}
		figure(t, "intrusions_into_release", 1)
		figure(t, "intrusions_refused", 1)
		return
	}
	const address = "192.0.2.1"
	must(t, exec.Command("ip", "link", "set", "lo", "up").Run())
	must(t, exec.Command("ip", "address", "add", address, "dev", "lo").Run())
	put := func(p *process, via *http.Transport, scheme, name, token string) int {
		_, port, _ := net.SplitHostPort(p.http)
		r, err := http.NewRequest(http.MethodPut, scheme+net.JoinHostPort(address, port)+"/v1/spaces/default/entries/k", strings.NewReader(`{"a":1}`))
		must(t, err)
		r.Host = net.JoinHostPort(name, port)
		r.Header = http.Header{"Origin": {scheme + r.Host}, "Sec-Fetch-Site": {"same-origin"}, "Authorization": {"Bearer " + token}}
		answer, err := via.RoundTrip(r)
		must(t, err)
		answer.Body.Close()
		return answer.StatusCode
	}
	everywhere := func(p *process) string { return "--http=" + strings.Replace(p.http, "127.0.0.1", "0.0.0.0", 1) }

	old.serve(*released, "--insecure", everywhere(old)).ready()
	if status := put(old, &http.Transport{}, "http://", "page.example", ""); status/100 != 2 {
		t.Errorf("the release answers %d", status)
	}
	now.serve(binarytest.Path(t), "--secure", everywhere(now)).ready()
	token, secure := now.admin("user add ann write:default"), &http.Transport{TLSClientConfig: now.trust()}
	secure.TLSClientConfig.ServerName = "localhost"
	if own, foreign := put(now, secure, "https://", address, token), put(now, secure, "https://", "page.example", token); own/100 != 2 || foreign != http.StatusForbidden {
		t.Errorf("under its address the member answers %d, under the page's name %d", own, foreign)
	}
}
