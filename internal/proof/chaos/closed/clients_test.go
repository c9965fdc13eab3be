//go:build proof

package closed

import (
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/proof/programtest"
	launcher "github.com/spacegrid/spacegrid/internal/sys/process"
)

// Clients log in over TLS with user and password as they would anywhere. Each writes a key of its
// own, and is refused another one.
func TestClients(t *testing.T) {
	if *clients == "" {
		t.Skip("run by make security-clients")
	}
	told := make(chan string, 1)
	page := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/done" {
			told <- r.URL.RawQuery
		}
		http.ServeFile(w, r, "testdata/page.html")
	}))
	defer page.Close()
	p, ctx := three(t, "--allow-origin="+page.URL)[1], t.Context()
	p.admin("user add ann write:default:mine:* --password-stdin")
	_, port, _ := net.SplitHostPort(p.resp)
	run := func(line ...string) string {
		cmd := exec.Command(programtest.Find(t, line[0]), append(line[1:], port, p.ca())...)
		cmd.Env = append(os.Environ(), "PASSWORD="+password, "PYTHONPATH="+*clients+"/python", "NODE_PATH="+*clients+"/node_modules")
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Errorf("%v: %v: %s", line, err, out)
		}
		return string(out)
	}
	g := p.handle(grid.Login{User: "ann", Password: password, CAFile: p.ca()}.Dial)
	client := redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{p.resp}, Username: "ann", Password: password, TLSConfig: p.trust()})
	defer client.Close()
	var passed float64
	for name, said := range map[string]string{
		"go":       fmt.Sprint(write(ctx, g, "mine:go"), write(ctx, g, "theirs")),
		"go-redis": fmt.Sprint(client.Set(ctx, "mine:go-redis", 1, 0).Err(), client.Get(ctx, "theirs").Err()),
		"redis-py": run("python3", "testdata/client.py"),
		"ioredis":  run("node", "testdata/client.js"),
		"jedis":    run("java", "-cp", *clients+"/java/*", "testdata/Client.java"),
		"browser":  p.browse(page.URL+"/#"+p.http+","+password, told),
	} {
		if client.Exists(ctx, "mine:"+name).Val() != 1 || !strings.Contains(said, "user ann has no rule") {
			t.Errorf("%s: %s", name, said)
			continue
		}
		passed++
	}
	figure(t, "clients", passed)
}

// browse opens a page in a browser that trusts the grid's authority and resolves no names.
func (p *process) browse(address string, told <-chan string) string {
	block, _ := pem.Decode(p.read(p.ca()))
	authority, err := x509.ParseCertificate(block.Bytes)
	must(p, err)
	key := sha256.Sum256(authority.RawSubjectPublicKeyInfo)
	cmd := exec.Command(programtest.Find(p, "chromium"), "--headless", "--no-sandbox", "--disable-gpu", "--disable-background-networking", "--no-proxy-server",
		"--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1", "--user-data-dir="+p.TempDir(),
		"--ignore-certificate-errors-spki-list="+base64.StdEncoding.EncodeToString(key[:]), address)
	browser, err := launcher.StartCommand("chromium", os.DevNull, cmd)
	must(p, err)
	defer browser.End(syscall.SIGINT, time.Minute)
	select {
	case said := <-told:
		said, _ = url.QueryUnescape(said)
		return said
	case <-time.After(2 * time.Minute):
		return "the page has not reported"
	}
}
