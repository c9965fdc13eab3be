//go:build proof

package released

import (
	"flag"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/internal/proof/binarytest"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
	"github.com/spacegrid/spacegrid/internal/sys/process"
)

var wideRelease = flag.String("wide.release", "", "the commit of a release whose client cannot decode a wide definition")

// A wide definition survives a backup and its restore, and its entries an export. A client of 0.7.0 uses the other spaces beside
// it, reads it, and writes no orphan.
func TestWideSpaceAcrossReleases(t *testing.T) {
	command, dir := binarytest.Path(t), t.TempDir()
	run := func(program string, args ...string) string {
		t.Helper()
		var problems strings.Builder
		cmd := exec.CommandContext(t.Context(), program, args...)
		cmd.Stderr = &problems
		out, err := cmd.Output()
		if err != nil {
			t.Fatalf("%s %.100s: %v: %s", program, strings.Join(args, " "), err, &problems)
		}
		t.Log(problems.String())
		return string(out)
	}
	users := []string{"space", "create", "users", "--key", "id", "--field", "id:string", "--field", "user:string"}
	for i := range 300 {
		users = append(users, "--field", fmt.Sprintf("f%d:enum(a_rather_long_label|another_one)", i))
	}
	backup, restored := filepath.Join(dir, "grid.backup"), filepath.Join(dir, "restored")
	addr := serveFrom(t, command, filepath.Join(dir, "first"))
	for _, args := range [][]string{
		users, {"space", "create", "plain", "--key", "id"},
		{"space", "create", "orders", "--key", "id", "--constraint", "foreign key (user) references users"},
		{"write", "plain", `{"id":"1"}`}, {"write", "users", `{"id":"1","f299":"another_one"}`}, {"write", "orders", `{"id":"1","user":"1"}`},
		{"store", "snapshot", "--cluster", backup},
	} {
		run(command, append(args, "--addr", addr)...)
	}
	run(command, "store", "restore", backup, restored)
	addr = serveFrom(t, command, restored)
	if got := run(command, "space", "describe", "users", "--addr", addr) + run(command, "export", "users", "--addr", addr); !strings.Contains(got, `"f299":"another_one"`) ||
		strings.Count(got, "enum(a_rather_long_label|another_one)") != 300 {
		t.Errorf("after the restore: %s", got)
	}

	if *wideRelease == "" {
		return // it builds a release from the history, as make released-wide does
	}
	const build = `mkdir "$2/source" && git -C ../../.. archive "$1" | tar -x -C "$2/source"
		cp -r testdata/wide "$2/source/" && go build -C "$2/source" -buildvcs=false -o "$2/old" ./wide`
	run("bash", "-eo", "pipefail", "-c", build, "build", *wideRelease, dir)
	if got, want := run(filepath.Join(dir, "old"), addr), "plain true true\nusers true true\norders true false\n"; got != want {
		t.Errorf("the reads and writes of the release:\n%s\nwant:\n%s", got, want)
	}
}

// serveFrom starts a member on a directory, and returns its address once it is ready.
func serveFrom(t *testing.T, command, dir string) string {
	addrs, err := lab.FreePorts(t.Context(), 2)
	if err != nil {
		t.Fatal(err)
	}
	p, err := process.Start("member", filepath.Join(t.TempDir(), "log"), nil, command, "serve",
		"--name", "m1", "--dir", dir, "--partitions", "4", "--resp", "-", "--http", "-", "--listen", addrs[0], "--gossip", addrs[1])
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.Kill)
	await(t, "\nready in", func() string { return "\n" + p.Logged() })
	return addrs[0]
}
