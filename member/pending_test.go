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
	launch := func(name string, args ...string) (cmd *exec.Cmd, log func() string) {
		path := filepath.Join(dir, name)
		out := must(os.Create(path))
		defer out.Close()
		cmd = exec.CommandContext(ctx, os.Args[0], append(args, "--drain-delay", "0s")...)
		cmd.Env, cmd.Stderr = append(os.Environ(), asProgram+"=1"), out
		must(0, cmd.Start())
		t.Cleanup(func() { cmd.Wait() })
		return cmd, func() string { return string(must(os.ReadFile(path))) }
	}
	m1, m1Log := launch("m1", "--name", "m1", "--expect", "2", "--partitions", "2", "--resp", "-", "--http", addrs[0], "--listen", addrs[1], "--gossip", addrs[2])
	m2, m2Log := launch("m2", "--name", "m2", "--expect", "2", "--partitions", "2", "--resp", "-", "--http", "-", "--listen", addrs[3], "--gossip", addrs[4], "--join", addrs[2])
	worker, workerLog := launch("worker", "--worker", "--addr", addrs[1], "--http", addrs[5])
	for _, log := range []func() string{m1Log, m2Log, workerLog} {
		for !strings.Contains(log(), "ready in") {
			if time.Sleep(50 * time.Millisecond); ctx.Err() != nil {
				t.Fatalf("not ready: %s", log())
			}
		}
	}
	must(0, m2.Process.Kill())
	m2.Wait()
	for _, p := range []struct {
		cmd  *exec.Cmd
		log  func() string
		http string
	}{{worker, workerLog, addrs[5]}, {m1, m1Log, addrs[0]}} {
		res := must(http.Post("http://"+p.http+"/v1/spaces/carts/entries", "application/json", strings.NewReader(`{"id":"ann"}`)))
		if res.Body.Close(); res.StatusCode >= http.StatusMultipleChoices {
			t.Fatalf("the write: %s", res.Status)
		}
		must(0, p.cmd.Process.Signal(syscall.SIGTERM))
		if p.cmd.Wait(); p.cmd.ProcessState.ExitCode() != 1 || !strings.Contains(p.log(), `to the eventual space "carts" were not committed`) {
			t.Errorf("%v: %s", p.cmd.ProcessState, p.log())
		}
	}
}
