//go:build proof

package released

import (
	"flag"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
	"github.com/spacegrid/spacegrid/internal/sys/process"
)

var errorsRelease = flag.String("errors.release", "", "the commit of the release whose errors are compared with this version's")

// Callers and routes of 0.7.0 recognize the errors of this version, and the other way round, also in recorded answers. Where
// either side has no codes, a mistake of the visitor still gets 500. Only a member of 0.7.0 lets a quoted error pass for one.
func TestErrorsAcrossReleases(t *testing.T) {
	if *errorsRelease == "" {
		t.Skip("it builds a release from the history: run make released-errors")
	}
	programs := t.TempDir()
	old, current := filepath.Join(programs, "old"), filepath.Join(programs, "current")
	const build = `go build -o "$2/current" ./testdata/errors
		mkdir "$2/source" && git -C ../../.. archive "$1" | tar -x -C "$2/source"
		cp -r testdata/errors "$2/source/" && go build -C "$2/source" -buildvcs=false -o "$2/old" ./errors`
	if out, err := exec.CommandContext(t.Context(), "bash", "-eo", "pipefail", "-c", build, "build", *errorsRelease, programs).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}

	const (
		recognized = "missing 404 not-found\nduplicate 409 users_email_key\nrefusal 422 closed not-found\n"
		uncoded    = recognized + "refuse 500\nunfit 500\n"
		fooled     = uncoded + "quote 404 not-found\n"
		escaped    = uncoded + "quote 500\n"
		coded      = recognized + "refuse 422\nunfit 422\nquote 500\n"
	)
	upgraded := t.TempDir()
	for _, c := range []struct{ name, member, dir, wantOld, wantCurrent string }{
		{"the release", old, upgraded, fooled, fooled},
		{"this version, before the upgrade is finished", current, upgraded, escaped, escaped},
		{"this version", current, t.TempDir(), escaped, coded},
	} {
		t.Run(c.name, func(t *testing.T) {
			addr := startErrorsMember(t, c.member, c.dir)
			for caller, want := range map[string]string{old: c.wantOld, current: c.wantCurrent} {
				if out, err := exec.CommandContext(t.Context(), caller, "call", addr).CombinedOutput(); err != nil || string(out) != want {
					t.Errorf("the %s caller: %v\n%s\nwant:\n%s", filepath.Base(caller), err, out, want)
				}
			}
		})
	}
}

// startErrorsMember returns the address of a member that is ready, and stops it when the test ends.
func startErrorsMember(t *testing.T, program, dir string) string {
	addrs, err := lab.FreePorts(t.Context(), 2)
	if err != nil {
		t.Fatal(err)
	}
	p, err := process.Start("member", filepath.Join(t.TempDir(), "log"), nil, program,
		"--name", "m1", "--dir", dir, "--resp", "-", "--http", "-", "--listen", addrs[0], "--gossip", addrs[1])
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := p.Stop(); err != nil || t.Failed() {
			t.Error(err, p.Tail())
		}
	})
	await(t, "\nready in", func() string { return "\n" + p.Logged() })
	return addrs[0]
}
