//go:build proof

package addresses

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/internal/proof/binarytest"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab/labtest"
)

var secured = flag.Bool("addresses.recover", false, "also recover a secured grid, which takes a quarter of a minute")

// Two of three members of a secured grid lose their directories, and return at other addresses with a join
// token. The third raises one alarm. A user without the rule admin cannot recover, the operator can, the
// process stays the same, and users and entries are still there.
func TestSecuredGridRecoversInPlace(t *testing.T) {
	if !*secured {
		t.Skip("needs -addresses.recover")
	}
	l := labtest.Open(t, lab.Config{Members: 3, Spare: 2, DiskBytes: -1})
	survivor := l.Member(2)
	admin := []string{"--admin", survivor.Dir()}
	joinOthers := func() {
		token := save(t, eventually(t, "", append([]string{"join-token", "--uses", "2"}, admin...)))
		for _, m := range l.All()[:2] {
			must(t, m.Start("--join-token-file", token))
		}
	}
	must(t, survivor.Start("--secure"))
	joinOthers()
	token := save(t, eventually(t, "", append([]string{"user", "add", "ops", "operate", "write:default"}, admin...)))
	user := []string{"--addr", survivor.Addr(), "--ca", filepath.Join(survivor.Dir(), "certs", "ca.crt"), "--token-file", token}
	eventually(t, "", append([]string{"write", "default", "k", "kept"}, user...))
	eventually(t, "", append([]string{"pump", "flush", "store"}, user...))
	expect(t, 4, "has no rule", append([]string{"recover", "--accept-loss"}, user...))
	expect(t, 5, "still has a majority", append([]string{"recover", "--accept-loss"}, admin...))

	l.Kill(l.All()[:2]...)
	for i, m := range l.All()[:2] {
		must(t, m.Wipe())
		l.Move(m, l.Members()+i)
	}
	joinOthers()
	said := eventually(t, "grave: majority-lost", append([]string{"doctor"}, admin...))
	if t.Log(said); !strings.Contains(said, " 1 raised") || strings.Contains(said, "firewall") {
		t.Error("there is other advice")
	}
	expect(t, 5, "repeat with --accept-loss", append([]string{"recover"}, admin...))
	expect(t, 0, "recovered: 3 members", append([]string{"recover", "--accept-loss"}, admin...))
	must(t, l.Died())
	eventually(t, "kept", append([]string{"read", "default", "k"}, user...))
	_, err := os.Stat(survivor.LogDir() + ".before-recovery-1")
	must(t, err)
}

// spacegrid runs the program, and returns its standard output, its standard error and its exit status.
func spacegrid(ctx context.Context, t *testing.T, args []string) (out, said string, status int) {
	var stderr strings.Builder
	c := exec.CommandContext(ctx, binarytest.Path(t), args...)
	c.Stderr = &stderr
	b, _ := c.Output() // the status tells
	return string(b), stderr.String(), c.ProcessState.ExitCode()
}

// expect runs the program once, and fails unless it ends with a status and says a text.
func expect(t *testing.T, status int, text string, args []string) {
	t.Helper()
	out, said, got := spacegrid(t.Context(), t, args)
	if t.Log(args[:2], "\n", out, said); got != status || !strings.Contains(said, text) {
		t.Fatalf("status %d, want %d and %q", got, status, text)
	}
}

// eventually repeats a command until it prints a text, or succeeds if that is empty. It returns the output.
func eventually(t *testing.T, text string, args []string) (out string) {
	t.Helper()
	await(t, fmt.Sprint(args), func(ctx context.Context) error {
		var said string
		var status int
		if out, said, status = spacegrid(ctx, t, args); !strings.Contains(out, text) || text == "" && status != 0 {
			return errors.New(out + said)
		}
		return nil
	})
	return out
}

// save writes a secret to a new file, and returns its path.
func save(t *testing.T, secret string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "secret")
	must(t, os.WriteFile(path, []byte(secret), 0o600))
	return path
}
