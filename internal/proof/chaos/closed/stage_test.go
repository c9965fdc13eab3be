//go:build proof

package closed

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"flag"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/network/wire"
	"github.com/spacegrid/spacegrid/internal/proof/binarytest"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab/labtest"
	"github.com/spacegrid/spacegrid/internal/sys/ports"
	launcher "github.com/spacegrid/spacegrid/internal/sys/process"
)

var (
	wanted   = flag.Bool("closed", false, "run the tests of secured grids")
	released = flag.String("released", "", "the first release")
	clients  = flag.String("clients", "", "the folder into which make security-clients has installed the clients")
)

var must = labtest.Must

const password = "correct-horse"

func TestMain(m *testing.M) {
	if flag.Parse(); *wanted {
		os.Exit(binarytest.Share(m.Run))
	}
	m.Run()
}

// process is a member or a writer.
type process struct {
	*testing.T
	dir                      string
	resp, http, peer, gossip string
	line                     []string
	child                    *launcher.Process
}

func place(t *testing.T) *process {
	if !*wanted {
		t.Skip("run by make security")
	}
	at, err := ports.Free(t.Context(), 4)
	must(t, err)
	return &process{T: t, dir: t.TempDir(), resp: at[0], http: at[1], peer: at[2], gossip: at[3]}
}

func (p *process) serve(program string, flags ...string) *process {
	return p.start(append([]string{
		program, "serve", "--dir", p.dir, "--resp", p.resp, "--http", p.http, "--listen", p.peer, "--gossip", p.gossip, "--partitions", "6",
	}, flags...)...)
}

func (p *process) start(line ...string) *process {
	child, err := launcher.Start(line[1], filepath.Join(p.TempDir(), "log"), nil, line...)
	must(p, err)
	p.line, p.child = line, child
	p.Cleanup(func() {
		child.Kill()
		if log := child.Logged(); strings.Contains(log, password) || strings.Contains(log, "sgt_") {
			p.Error("a secret is in the log")
		}
		if p.Failed() {
			p.Logf("%v:\n%s", line, child.Tail())
		}
	})
	return p
}

// within reports whether something comes true in time.
func within(d time.Duration, holds func() bool) bool {
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
		if holds() {
			return true
		}
	}
	return false
}

func (p *process) ready() *process {
	if !within(time.Minute, func() bool {
		answer, err := http.Get("http://" + p.http + "/readyz")
		return err == nil && answer.Body.Close() == nil && answer.StatusCode == http.StatusOK
	}) {
		p.Fatal("the member is not ready")
	}
	return p
}

func (p *process) command(line string) *exec.Cmd {
	return exec.Command(binarytest.Path(p), append(strings.Fields(line), "--admin", p.dir)...)
}

// admin runs a command as the operator and returns its output.
func (p *process) admin(line string) string {
	p.Helper()
	cmd := p.command(line)
	cmd.Stdin = strings.NewReader(password)
	out, err := labtest.Output(cmd)
	must(p, err)
	return strings.TrimSpace(string(out))
}

// invite returns the flag with which somebody joins.
func (p *process) invite(role string) string {
	file := filepath.Join(p.TempDir(), "token")
	must(p, os.WriteFile(file, []byte(p.admin("join-token --for "+role)), 0o600))
	return "--join-token-file=" + file
}

// three returns a closed cluster.
func three(t *testing.T, flags ...string) []*process {
	all := []*process{place(t), place(t), place(t)}
	for i, p := range all {
		how := "--secure"
		if i > 0 {
			within(time.Minute, func() bool { _, err := os.Stat(filepath.Join(all[0].dir, "admin")); return err == nil })
			how = all[0].invite("member")
		}
		p.serve(binarytest.Path(p), append(flags, how, "--expect=3", fmt.Sprint("--name=m", i), "--join="+all[(i+1)%3].gossip+","+all[(i+2)%3].gossip)...)
	}
	for _, p := range all {
		p.ready()
	}
	return all
}

func (p *process) ca() string { return filepath.Join(p.dir, "certs", "ca.crt") }

func (p *process) read(file string) []byte {
	b, err := os.ReadFile(file)
	must(p, err)
	return b
}

func (p *process) trust() *tls.Config {
	c := &tls.Config{RootCAs: x509.NewCertPool()}
	c.RootCAs.AppendCertsFromPEM(p.read(p.ca()))
	return c
}

// user adds one and returns how it dials.
func (p *process) user(name, rules string) wire.Dialer {
	return grid.Login{Token: p.admin("user add " + name + " " + rules), CAFile: p.ca()}.Dial
}

func (p *process) handle(dial wire.Dialer) *grid.Grid {
	g, err := grid.DialWith(p.Context(), dial, p.peer)
	must(p, err)
	p.Cleanup(func() { g.Close() })
	return g
}

func (p *process) redis(user string, c *tls.Config) *redis.Client {
	o := &redis.Options{Addr: p.resp, Username: user, TLSConfig: c, MaxRetries: -1, ReadTimeout: time.Minute}
	if user != "" {
		o.Password = password
	}
	client := redis.NewClient(o)
	p.Cleanup(func() { client.Close() })
	return client
}

func failure[T any](_ T, err error) error { return err }

func write(ctx context.Context, g *grid.Grid, keys ...string) error {
	return g.Transact(ctx, func(tx *grid.Tx) (err error) {
		for _, key := range keys {
			err = errors.Join(err, tx.Write(grid.DefaultSpace, grid.Entry{Key: []byte(key), Value: []byte("hidden")}))
		}
		return err
	})
}

// figure logs a field of the closing line.
func figure(t *testing.T, name string, value float64) {
	t.Helper()
	t.Logf("figure %s %.6g", name, float64(int64(value*1000))/1000)
}

func quantile(values []float64, q float64) float64 {
	return slices.Sorted(slices.Values(values))[int(q*float64(len(values)))]
}
