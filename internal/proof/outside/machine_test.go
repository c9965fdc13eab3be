//go:build proof

package outside

import (
	"context"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/internal/proof/programtest"
	"github.com/spacegrid/spacegrid/internal/sys/ports"
	release "github.com/spacegrid/spacegrid/internal/sys/version"
)

const (
	module = "github.com/spacegrid/spacegrid"
	// programVersion is the tag. An application that has a copy of the source requires the same, so they share the build cache.
	programVersion = release.Program
	// patience is the limit of one command, which may have to compile everything.
	patience = 20 * time.Minute
	// forgetRepository leaves only the module cache, as in a shell other than that of go install.
	forgetRepository = "unset GONOPROXY GIT_CONFIG_COUNT"
	// fromGit and fromArchive are in the go.mod of an application whose command came from there.
	fromGit     = module + " v" + programVersion
	fromArchive = "=> ./third_party/spacegrid"
)

var enabled = flag.Bool("outside", false, "install the module as a user does, which compiles all of it again")

// machine is the environment of a user who has Go and has never seen this module.
type machine struct {
	root    string // of the checkout
	env     []string
	archive sync.Once
}

// Everything that the manual tells a user to install can be installed, and works.
func TestFromOutside(t *testing.T) {
	if !*enabled {
		t.Skip("run it with make outside")
	}
	programtest.Need(t, "bash", "curl", "git", "make")
	m := newMachine(t)
	m.run(t, t.TempDir(), "go install "+module+"/cmd/spacegrid@latest")
	t.Run("Tutorial", m.checkTutorial)
	t.Run("GoInstall", func(t *testing.T) { m.checkLivePage(t, forgetRepository, fromGit) })
	t.Run("Archive", m.checkArchive)
	t.Run("GuideAfterGoInstall", func(t *testing.T) { m.checkGuide(t, forgetRepository, fromGit) })
	t.Run("GuideFromArchive", func(t *testing.T) { m.checkGuide(t, m.unpackArchive(t)+"; PATH=$download:$PATH", fromArchive) })
	t.Run("GettingStarted", m.checkGettingStarted)
	t.Run("JavaScript", func(t *testing.T) {
		t.Parallel()
		m.checkJavaScript(t)
	})
}

// newMachine publishes the working tree as a bare repository, to which git redirects the module's URL.
// Other modules come from this machine's module cache, or else from its proxy.
func newMachine(t *testing.T) *machine {
	t.Helper()
	root, err := filepath.Abs("../../..")
	must(t, err)
	home := t.TempDir()
	m := &machine{root: root, env: os.Environ()}
	setting := func(name string) string { return strings.TrimSpace(m.run(t, root, "go env "+name)) }
	m.env = append(m.env,
		"CHECKOUT="+root, "GOPATH="+home, "GOBIN=", "GOMODCACHE="+filepath.Join(home, "mod"), "GOWORK=off",
		"GOPROXY=file://"+setting("GOMODCACHE")+"/cache/download,"+setting("GOPROXY"), "GONOPROXY=github.com/spacegrid", "GOSUMDB=off",
		"GOFLAGS=-trimpath -modcacherw "+setting("GOFLAGS"), "CGO_ENABLED=0",
		"PATH="+filepath.Join(home, "bin")+":"+os.Getenv("PATH"),
		"GIT_CONFIG_COUNT=1", "GIT_CONFIG_KEY_0=url.file://"+home+"/spacegrid.git.insteadOf", "GIT_CONFIG_VALUE_0=https://"+module,
	)
	m.run(t, home, `
		git init -q --bare spacegrid.git
		export GIT_DIR=$PWD/spacegrid.git GIT_WORK_TREE=$CHECKOUT
		git -c core.compression=0 add -A
		git -c user.name=test -c user.email=test@example.com commit -qm "the working tree"
		git tag v`+programVersion)
	return m
}

// run runs a script that must succeed, ends what it has left running, and returns its standard output.
func (m *machine) run(t *testing.T, dir, script string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	// With pipes, Run would wait for the members that the script leaves running.
	logs := t.TempDir()
	stdout, err := os.Create(filepath.Join(logs, "stdout"))
	must(t, err)
	defer stdout.Close()
	stderr, err := os.Create(filepath.Join(logs, "stderr"))
	must(t, err)
	defer stderr.Close()

	cmd := exec.CommandContext(ctx, "bash", "-exo", "pipefail", "-c", script)
	cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr = dir, m.env, stdout, stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	must(t, cmd.Start())
	err = cmd.Wait()
	_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) // the group may be empty
	out := read(t, stdout.Name())
	if err != nil {
		t.Fatalf("%v\n%s\n%s", err, read(t, stderr.Name()), out)
	}
	return out
}

// page returns the text of a page of the manual.
func (m *machine) page(t *testing.T, name string) string {
	t.Helper()
	return read(t, filepath.Join(m.root, "docs", name))
}

// portBase reserves the ports of three members, ten apart.
func portBase(t *testing.T) int {
	t.Helper()
	base, free, err := ports.Span(t.Context())
	must(t, err)
	t.Cleanup(free)
	return base
}

func read(t *testing.T, name string) string {
	t.Helper()
	b, err := os.ReadFile(name)
	must(t, err)
	return string(b)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
