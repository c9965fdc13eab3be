package main

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/harness"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
	"github.com/spacegrid/spacegrid/internal/proof/programtest"
)

// tried is a command block of a page that is marked to be tried, and the output that
// the page shows for it.
var tried = regexp.MustCompile("(?s)<!-- try -->\n```sh\n(.*?)```\n```(?:json|text)\n(.*?)```\n")

var anyCursor = regexp.MustCompile(`"cursor":"[^"]+"`)

// The commands of docs/changes.md do what the page shows.
func TestChangesPage(t *testing.T) { tryPage(t, "changes.md", 3) }

// Those of docs/http.md do.
func TestHTTPPage(t *testing.T) { tryPage(t, "http.md", 1) }

// Those of docs/entries.md do.
func TestEntriesPage(t *testing.T) { tryPage(t, "entries.md", 3) }

// Those of docs/queries.md do.
func TestQueriesPage(t *testing.T) { tryPage(t, "queries.md", 2) }

// The page on decimals shows what the commands say.
func TestDecimalsPage(t *testing.T) { tryPage(t, "decimals.md", 2) }

// Those of docs/postgres.md do, with a server.
func TestPostgresPage(t *testing.T) {
	dsn := postgresServer.Server(t).NewDatabase(t)
	programtest.Need(t, "pgbench", "psql")
	// The tables are pgbench's own, but with few rows.
	setup := exec.CommandContext(t.Context(), "sh", "-ec", `pgbench --initialize --init-steps=tp "$0"
		psql "$0" -c "INSERT INTO pgbench_accounts SELECT n, 1, 0, '' FROM generate_series(1, 100) n"`, dsn)
	if out, err := setup.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	tryPage(t, "postgres.md", 4, "SHOP_DSN="+dsn)
}

// tryPage runs the marked commands of a page against one member, as one script, and
// compares what they say with what the page shows. All of them have env.
func tryPage(t *testing.T, name string, least int, env ...string) {
	t.Helper()
	t.Parallel()
	page, err := os.ReadFile(filepath.Join("..", "..", "docs", name))
	if err != nil {
		t.Fatal(err)
	}
	blocks := tried.FindAllStringSubmatch(string(page), -1)
	if len(blocks) < least {
		t.Fatalf("%d blocks to try", len(blocks))
	}
	programtest.Need(t, "bash")
	for _, b := range blocks {
		programtest.Need(t, programsIn(b[1])...)
	}
	binary, err := exec.LookPath("spacegrid") // which is this test, see TestMain
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	l, err := lab.Open(t.Context(), lab.Config{Folder: dir, Binary: binary, Members: 1, Doors: true, DiskBytes: harness.NoDisks, Env: env})
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := l.End(); err != nil {
			t.Error(err)
		}
	}()
	if err := l.StartAll(); err != nil {
		t.Fatal(err)
	}
	if err := l.AwaitReady(t.Context()); err != nil {
		t.Fatal(err)
	}
	const next = "--- next block"
	script := "set -euo pipefail\nspacegrid() { command spacegrid --addr " + l.Addrs()[0] + " \"$@\"; }\n"
	for _, b := range blocks {
		script += b[1] + "echo " + next + "\n"
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	sh := exec.CommandContext(ctx, "bash", "-c", strings.ReplaceAll(script, "127.0.0.1:7380", l.Door("http", 0)))
	sh.Dir, sh.Stderr, sh.Env = dir, t.Output(), append(os.Environ(), env...)
	out, err := sh.Output()
	if err != nil {
		t.Errorf("a command failed: %v", err)
	}
	said := strings.Split(anyCursor.ReplaceAllString(string(out), `"cursor":"…"`), next+"\n")
	for i, b := range blocks {
		if i >= len(said) || said[i] != b[2] {
			t.Errorf("block %d says\n%s\nand the page\n%s", i+1, said[min(i, len(said)-1)], b[2])
		}
	}
}
