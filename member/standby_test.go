//go:build proof

package member_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/admin/manage"
	"github.com/spacegrid/spacegrid/internal/network/cert"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
	"github.com/spacegrid/spacegrid/internal/sys/process"
)

var standby = flag.Bool("standby", false, "run the test of --after-leave wait")

// With --after-leave wait, a program with units that has left a secured grid is alive and not ready, also
// after a restart. Each time it is wanted again, it sets its data aside and joins, in the same process.
func TestAMemberThatHasLeftWaits(t *testing.T) {
	if !*standby {
		t.Skip("it takes half a minute: make standby")
	}
	program, dir, certs, addrs := build(t), t.TempDir(), t.TempDir(), must(lab.FreePorts(t.Context(), 5))
	must(0, cert.NewAuthority(certs))
	first := must(grid.Open(t.Context(), grid.Config{
		Name: "sg-0", Dir: t.TempDir(), Partitions: 2, Groups: 1, Listen: addrs[0], Gossip: addrs[1], Security: &grid.Security{Certs: certs},
	}))
	defer first.Close()
	log := filepath.Join(t.TempDir(), "log")
	run := func() *process.Process {
		return must(process.Start("sg-1", log, nil, program, "--name", "sg-1", "--dir", dir, "--certs", certs, "--after-leave", "wait",
			"--resp", "-", "--http", addrs[2], "--listen", addrs[3], "--gossip", addrs[4], "--join", addrs[1]))
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(must(os.ReadFile(filepath.Join(certs, cert.AuthorityFile))))
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, DisableKeepAlives: true}}
	await := func(path, want string) {
		t.Helper()
		err := lab.Poll(t.Context(), 2*time.Minute, want, func(context.Context) error { return probe(client, "https://"+addrs[2]+path, want) })
		if err != nil {
			t.Fatalf("%v\n%s", err, must(os.ReadFile(log)))
		}
	}
	const left = "503 [-] member failed: it has left"
	p := run()
	defer func() { p.Kill() }()
	await("/readyz", "200")

	must(0, manage.ScaleTo(t.Context(), first, 1, true))
	await("/readyz", left)
	await("/healthz", "200")
	must(0, manage.ScaleTo(t.Context(), first, 2, false))
	await("/readyz", "200")

	must(0, manage.Member(t.Context(), first, manage.Leave, "sg-1", true))
	await("/readyz", left)
	must(0, p.Stop())
	p = run()
	await("/readyz", left)
	time.Sleep(2 * time.Second) // the target still covers it, which must not bring it back
	await("/readyz", left)
	must(0, manage.ScaleTo(t.Context(), first, 2, false))
	await("/readyz", "200")
	if kept := must(filepath.Glob(filepath.Join(dir, "left-*", "raft"))); len(kept) != 2 || !p.Running() {
		t.Errorf("set aside: %v; running: %v", kept, p.Running())
	}
}

// probe returns an error unless the status and body of a response begin with want.
func probe(client *http.Client, url, want string) error {
	res, err := client.Get(url)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	if got := fmt.Sprintf("%d %s", res.StatusCode, body); !strings.HasPrefix(got, want) {
		return fmt.Errorf("it answers %q", got)
	}
	return err
}
