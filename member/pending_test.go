//go:build proof

package member_test

import (
	"context"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
	"github.com/spacegrid/spacegrid/internal/sys/process"
	"github.com/spacegrid/spacegrid/member"
	"github.com/spacegrid/spacegrid/processingunit"
)

// asProgram makes the test binary run as a program with an eventual space.
const asProgram = "SPACEGRID_TEST_PROGRAM"

func TestMain(m *testing.M) {
	if os.Getenv(asProgram) == "" {
		m.Run()
		return
	}
	type cart struct {
		ID string `grid:"id,key"`
	}
	u := processingunit.New("shop")
	processingunit.Eventual[cart](u, "carts")
	member.Main(u)
}

// A member without a data directory and a worker exit with status 1, and say why, if they stop with
// writes that are not committed.
func TestPendingWritesFailTheExit(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	addrs, dir := must(lab.FreePorts(ctx, 7)), t.TempDir()
	launch := func(name string, args ...string) *process.Process {
		cmd := exec.CommandContext(ctx, os.Args[0], append(args, "--drain-delay", "0s")...)
		cmd.Env = append(os.Environ(), asProgram+"=1")
		p := must(process.StartCommand(name, filepath.Join(dir, name), cmd))
		t.Cleanup(p.Kill)
		return p
	}
	m1 := launch("m1", "--name", "m1", "--expect", "2", "--partitions", "2", "--resp", "-", "--http", addrs[0], "--listen", addrs[1], "--gossip", addrs[2])
	m2 := launch("m2", "--name", "m2", "--expect", "2", "--partitions", "2", "--resp", "-", "--http", "-", "--listen", addrs[3], "--gossip", addrs[4], "--join", addrs[2])
	worker := launch("worker", "--worker", "--addr", addrs[1], "--http", addrs[5])
	for _, p := range []*process.Process{m1, m2, worker} {
		for !strings.Contains(p.Logged(), "ready in") {
			if time.Sleep(50 * time.Millisecond); ctx.Err() != nil {
				t.Fatalf("not ready: %s", p.Logged())
			}
		}
	}
	m2.Kill()
	for _, p := range []struct {
		*process.Process
		http string
	}{{worker, addrs[5]}, {m1, addrs[0]}} {
		res := must(http.Post("http://"+p.http+"/v1/spaces/carts/entries", "application/json", strings.NewReader(`{"id":"ann"}`)))
		if res.Body.Close(); res.StatusCode >= http.StatusMultipleChoices {
			t.Fatalf("the write: %s", res.Status)
		}
		if err := p.End(syscall.SIGTERM, 3*time.Minute); p.ExitCode() != 1 || !strings.Contains(p.Logged(), `to the eventual space "carts" were not committed`) {
			t.Errorf("%v: %s", err, p.Logged())
		}
	}
}
