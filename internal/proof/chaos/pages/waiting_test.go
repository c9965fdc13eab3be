//go:build proof

package pages

import (
	"context"
	"flag"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/internal/proof/binarytest"
	"github.com/spacegrid/spacegrid/internal/proof/programtest"
	"github.com/spacegrid/spacegrid/internal/sys/ports"
)

var starterBuild = flag.String("starter", "", "a build of the application that spacegrid new writes")

// In Chromium, a visitor waits, keeps the place over a reload and the death of a worker, is admitted without doing
// anything, and buys. The script has the checks, and runs the operator's commands.
func TestAVisitorWaits(t *testing.T) {
	shop, env := startStarter(t)
	browse(t, "waiting.js", append(env, "SHOP="+shop))
}

// The same holds inside a frame of another site, whose browser blocks third-party cookies.
func TestAVisitorWaitsInAFrame(t *testing.T) {
	shop, env := startStarter(t)
	partner := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `<!doctype html><title>Partner</title><iframe src=%q width="700" height="500"></iframe>`, shop)
	}))
	defer partner.Close()
	// Sites differ by their hosts, whatever their ports.
	browse(t, "waiting-frame.js", append(env, "SHOP="+shop, "PARTNER="+strings.Replace(partner.URL, "127.0.0.1", "localhost", 1)))
}

// startStarter starts three members and a worker. It returns the shop's URL, and the variables with which a script operates it.
func startStarter(t *testing.T) (shop string, env []string) {
	if *starterBuild == "" {
		t.Skip("it takes -starter")
	}
	programtest.Need(t, "node")
	if os.Getenv("CHROMIUM") == "" {
		programtest.Need(t, "chromium")
	}
	dir, free := t.TempDir(), must(ports.Free(t.Context(), 10))
	apps, peers, gossip := free[:4], free[4:7], free[7:]
	for i := range peers {
		name := fmt.Sprint("m", i+1)
		start(t, name, nil, *starterBuild, "--name", name, "--dir", filepath.Join(dir, name), "--database", "none",
			"--listen", peers[i], "--gossip", gossip[i], "--join", strings.Join(gossip, ","), "--expect", "3", "--resp", "-", "--http", "-", "--app", apps[1+i])
	}
	for _, app := range apps[1:] {
		awaitReady(t, app)
	}
	worker := start(t, "w1", nil, *starterBuild, "--worker", "--addr", strings.Join(peers, ","), "--app", apps[0])
	awaitReady(t, apps[0])
	return balancer(t, apps).URL, []string{"SPACEGRID=" + binarytest.Path(t), "SPACEGRID_ADDR=" + strings.Join(peers, ","), fmt.Sprint("WORKER=", worker.PID())}
}

func browse(t *testing.T, script string, env []string) {
	browser := start(t, "browser", env, "node", "../drills/browser/"+script)
	ctx, cancel := context.WithTimeout(t.Context(), 2*patience)
	defer cancel()
	lines, err := browser.Output(ctx)
	if t.Log(lines); err != nil {
		t.Error(err)
	}
}
