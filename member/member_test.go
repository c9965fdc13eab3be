//go:build proof

package member_test

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
	"github.com/spacegrid/spacegrid/internal/sys/process"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// build cuts the program out of the README and builds it in a module of its own.
func build(t *testing.T) string {
	dir, root := t.TempDir(), must(filepath.Abs(".."))
	readme := string(must(os.ReadFile(filepath.Join(root, "README.md"))))
	files := map[string]string{
		"go.mod": "module shop\n\ngo 1.27.0\n",
		// Unlike a replace directive, a workspace uses what has been compiled already.
		"go.work": fmt.Sprintf("go 1.27.0\n\nuse .\nuse %q\n", root),
	}
	for _, block := range regexp.MustCompile("(?s)```go\n(.*?)```").FindAllStringSubmatch(readme, -1) {
		if strings.Contains(block[1], "member.Main(") {
			files["main.go"] = block[1]
		}
	}
	for name, text := range files {
		must(0, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	cmd := exec.CommandContext(t.Context(), "go", "build", "-buildvcs=false")
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return filepath.Join(dir, "shop")
}

// start returns when a program is ready.
func start(t *testing.T, program string, args ...string) (stop func()) {
	p := must(process.Start("shop", filepath.Join(t.TempDir(), "log"), nil, append([]string{program}, args...)...))
	t.Cleanup(p.Kill)
	for !strings.Contains("\n"+p.Logged(), "\nready in") {
		if time.Sleep(20 * time.Millisecond); !p.Running() {
			t.Fatalf("it has ended: %s", p.Logged())
		}
	}
	return func() {
		if err := p.End(syscall.SIGTERM, 3*time.Minute); err != nil {
			t.Error(err)
		}
	}
}

// TestTheProgramOfTheREADME is a member and a worker. A request with an id has one answer on
// every port, also after a cold start.
func TestTheProgramOfTheREADME(t *testing.T) {
	program, dir, addrs := build(t), t.TempDir(), must(lab.FreePorts(t.Context(), 5))
	has := func(got any, want string) {
		t.Helper()
		if !strings.Contains(fmt.Sprint(got), want) {
			t.Errorf("%v, want %s", got, want)
		}
	}
	web := func(addr, method, path, id, body string) string {
		req := must(http.NewRequest(method, "http://"+addr+path, strings.NewReader(body)))
		req.Header.Set("Idempotency-Key", id)
		req.Close = true
		res := must(http.DefaultClient.Do(req))
		defer res.Body.Close()
		return string(must(io.ReadAll(res.Body)))
	}
	member := []string{"--name", "m", "--dir", dir, "--partitions", "4", "--resp", addrs[0], "--http", addrs[1], "--listen", addrs[2], "--gossip", addrs[3]}
	const ann, sell = `{"id":"A1","buyer":"ann"}`, "/v1/units/tickets/sell"
	for range 2 {
		stop := start(t, program, member...)
		stopWorker := start(t, program, "--worker", "--addr", addrs[2], "--http", addrs[4])
		client := redis.NewClient(&redis.Options{Addr: addrs[0], ReadTimeout: -1})
		call := func(args ...any) string {
			return fmt.Sprint(client.Do(t.Context(), append([]any{"SPACE.CALL", "tickets"}, args...)...).Result())
		}
		has(web(addrs[1], "POST", sell, "o-1", `{"key":"A1","request":`+ann+`}`), ann)
		has(web(addrs[4], "POST", sell, `"o-1"`, `{"key":"A1","request":`+ann+`}`), ann)
		has(web(addrs[4], "POST", sell, "", `{"key":"A1","request":`+ann+`}`), `"refusal":"sold"`)
		has(call("sell", "A1", ann, "id", "o-1"), ann)
		has(call("sell", "A1", ann), "REFUSED sold ")
		has(call("sell", "A1", `{"id":"A1"}`, "ID", "o-1"), "REFUSED id-reused ")
		has(call("sell", "B1", ann), "REFUSED - malformed")
		has(call("sell", "A1", "{"), "ERR the request")
		has(call("sell", "A1", ann, "ID"), "ERR syntax")
		has(call("lend", "A1", ann), "NOHANDLER")
		has(web(addrs[1], "GET", "/metrics", "", ""), `spacegrid_unit_runs_total{kind="handler",name="sell",result="refused",unit="tickets"} 3`)
		has(web(addrs[1], "GET", "/v1/units", "", ""), `"refused":3`)
		client.Close()
		stopWorker()
		stop()
		must(0, os.RemoveAll(filepath.Join(dir, "raft")))
	}
	for mistake, advice := range map[string]string{"--worker --addr " + addrs[2]: "is for members", "--addr " + addrs[2]: "--join", "--expect 0": "1 member or more", "--what": "--help"} {
		out, err := exec.CommandContext(t.Context(), program, append(member, strings.Fields(mistake)...)...).CombinedOutput()
		has(string(out), advice)
		has(err, "exit status 2")
	}
}
