//go:build proof

package drills

import (
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/internal/proof/binarytest"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab/labtest"
	"github.com/spacegrid/spacegrid/internal/proof/postgrestest"
	"github.com/spacegrid/spacegrid/internal/proof/programtest"
	"github.com/spacegrid/spacegrid/internal/status/overview"
	"github.com/spacegrid/spacegrid/writer/postgres/pgtest"
)

var (
	wanted = flag.Bool("drills", false, "run the drills")
	result = flag.String("result", "", "file for the line of JSON")
)

func TestMain(m *testing.M) { labtest.Main(m) }

// figures begins a drill, or skips it without -drills. It returns a map that is written as the
// drill's line of JSON when it ends.
func figures(t *testing.T) map[string]any {
	if !*wanted {
		t.Skip("it takes -drills")
	}
	all := map[string]any{}
	t.Cleanup(func() {
		all["ok"] = !t.Failed()
		line, err := json.Marshal(all)
		if err == nil && *result != "" {
			err = os.WriteFile(*result, append(line, '\n'), 0o644)
		}
		if err != nil {
			t.Error(err)
		}
	})
	return all
}

// stage is a lab and the test that it belongs to, which fails with whatever goes wrong in it.
type stage struct {
	*lab.Lab
	t      *testing.T
	client *http.Client
}

// plan returns members that are not started. Each will lead a group, unless the flags have --groups.
func plan(t *testing.T, members int, flags ...string) *stage {
	t.Setenv("PATH", filepath.Dir(binarytest.Path(t))+":"+os.Getenv("PATH"))
	diskBytes := int64(-1) // the short form fills no disk
	if *wanted {
		diskBytes = 6 << 30
	}
	return &stage{
		t: t, Lab: labtest.Open(t, lab.Config{Members: members, Groups: members, Doors: true, Flags: flags, DiskBytes: diskBytes}),
		client: &http.Client{Timeout: 15 * time.Second, Transport: &http.Transport{MaxIdleConnsPerHost: 64}},
	}
}

// start returns a cluster that serves.
func start(t *testing.T, members int, flags ...string) *stage { return plan(t, members, flags...).up() }

func (s *stage) up() *stage {
	s.t.Helper()
	labtest.StartWhole(s.t, s.Lab)
	return s
}

func (s *stage) must(err error) {
	s.t.Helper()
	labtest.Must(s.t, err)
}

// need skips the test if it lacks a program, or for a reason, if there is one.
func (s *stage) need(whyNot string, programs ...string) {
	programtest.Need(s.t, programs...)
	if whyNot != "" {
		s.t.Skip(whyNot)
	}
}

// await returns how long it took until yes had no error.
func (s *stage) await(within time.Duration, yes func() error) time.Duration {
	s.t.Helper()
	began := time.Now()
	for err := yes(); err != nil; err = yes() {
		if time.Since(began) > within {
			s.t.Fatalf("after %s: %v", within, err)
		}
		time.Sleep(400 * time.Millisecond)
	}
	return time.Since(began)
}

// shell runs a command line in the lab's folder, and returns what it wrote.
func (s *stage) shell(line string) (string, error) {
	c := exec.CommandContext(s.t.Context(), "sh", "-ec", line)
	c.Dir = s.Folder()
	out, err := c.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s: %w: %s", line, err, out)
	}
	return string(out), err
}

// run runs a command line that has to succeed, and in which spacegrid finds the first member.
func (s *stage) run(line string) string {
	s.t.Helper()
	out, err := s.shell("export SPACEGRID_ADDR=" + s.Member(0).Addr() + "\n" + line)
	s.must(err)
	return out
}

// beside starts a program that ends with the lab.
func (s *stage) beside(name string, command ...string) *lab.Process {
	p, err := s.Start(name, command...)
	s.must(err)
	return p
}

func (s *stage) url(member int, path string) string {
	return "http://" + s.Member(member).Flag("--http") + path
}

// send returns the body of an answer, and an error too unless it is a success.
func (s *stage) send(method, url, body string) ([]byte, error) {
	r, err := http.NewRequest(method, url, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	if token := os.Getenv("SPACEGRID_TOKEN"); token != "" {
		r.Header.Set("Authorization", "Bearer "+token)
	}
	answer, err := s.client.Do(r)
	if err != nil {
		return nil, err
	}
	defer answer.Body.Close()
	b, err := io.ReadAll(answer.Body)
	if err == nil && answer.StatusCode >= 300 {
		err = fmt.Errorf("%s %s: %s: %s", method, url, answer.Status, b)
	}
	return b, err
}

func (s *stage) get(url string, into any) error {
	b, err := s.send(http.MethodGet, url, "")
	if err != nil || into == nil {
		return err
	}
	return json.Unmarshal(b, into)
}

func (s *stage) view(member int) (v overview.View, err error) {
	err = s.get(s.url(member, "/v1/overview"), &v)
	return v, err
}

// repeat calls do with 0, 1, 2 and so on, at most once in every, until the test ends.
func (s *stage) repeat(every time.Duration, do func(i int)) {
	ctx := s.t.Context()
	labtest.NewLoad(s.t).Go(func() {
		tick := time.Tick(every)
		for i := 0; ctx.Err() == nil; i++ {
			do(i)
			select {
			case <-tick:
			case <-ctx.Done():
			}
		}
	})
}

// trickle writes through the first member until the test ends.
func (s *stage) trickle() {
	s.repeat(50*time.Millisecond, func(i int) { s.send(http.MethodPut, s.url(0, fmt.Sprint("/v1/spaces/default/entries/", i%500)), "{}") })
}

// shop returns three members whose space orders goes to PostgreSQL, which refuses orders without
// a buyer. $SHOP_DSN leads there.
func shop(t *testing.T, flags ...string) (*stage, *pgtest.Server) {
	db := postgrestest.Start(t)
	t.Cleanup(func() { db.Close() })
	t.Setenv("SHOP_DSN", db.DSN("postgres"))
	s := start(t, 3, flags...)
	s.run(`spacegrid space create orders --key id --index status --ordered price
		spacegrid sink add shop --kind postgres --required --space orders --config '{dsn: "env:SHOP_DSN", mappings: [
			{space: orders, table: orders, columns: [{name: id, type: text, from: $key}, {name: buyer, type: text}]}]}'
		` + anOrder + `; spacegrid pump flush shop
		psql "$SHOP_DSN" -c 'ALTER TABLE orders ALTER buyer SET NOT NULL'`)
	return s, db
}

// stock returns three members whose reader stock follows a table of that name. $SHOP_DSN leads there.
func stock(t *testing.T, flags ...string) (*stage, *pgtest.Server) {
	db := postgrestest.Start(t, "wal_level = logical")
	t.Cleanup(func() { db.Close() })
	t.Setenv("SHOP_DSN", db.DSN("postgres"))
	s := start(t, 3, flags...)
	s.run(`psql "$SHOP_DSN" -c "CREATE TABLE stock (id int PRIMARY KEY, note text); INSERT INTO stock VALUES (1, 'x')"
		spacegrid reader add stock --config '{dsn: "env:SHOP_DSN", tables: [{table: stock, columns: [{name: note}]}]}' --wait`)
	return s, db
}

// Command lines for a shop.
const (
	anOrder     = `spacegrid write orders '{"id":"o-1","buyer":"ada","price":'$$'}'`
	allowNobody = `psql "$SHOP_DSN" -c 'ALTER TABLE orders ALTER buyer DROP NOT NULL'`
)
