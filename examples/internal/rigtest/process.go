package rigtest

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/internal/sys/ports"
	"github.com/spacegrid/spacegrid/internal/sys/process"
)

// patience is how long the rig waits for what has to happen.
const patience = 2 * time.Minute

// Check ends the test after an error.
func Check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// Await waits until a condition holds.
func Await(t *testing.T, what string, holds func() bool) {
	t.Helper()
	for end := time.Now().Add(patience); !holds(); time.Sleep(100 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("still not: %s", what)
		}
	}
}

// Build compiles a package and returns the program.
func Build(t *testing.T, pkg, tags string) string {
	t.Helper()
	program := filepath.Join(t.TempDir(), "program")
	//nolint:gosec // the test's own package
	if out, err := exec.CommandContext(t.Context(), "go", "build", "-tags", tags, "-o", program, pkg).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return program
}

// FreeAddrs returns addresses on loopback, from below the ports of outgoing connections.
func FreeAddrs(t *testing.T, n int) []string {
	t.Helper()
	addrs, err := ports.Free(t.Context(), n)
	if err != nil {
		t.Fatal(err)
	}
	return addrs
}

// Process is a program that can be ended and started again. It ends with the test.
type Process struct {
	t     *testing.T
	args  []string
	life  *process.Process // the latest, with a log of its own
	ended bool             // end was called for it
}

// Start starts a program.
func Start(t *testing.T, args ...string) *Process {
	p := &Process{t: t, args: args}
	p.start()
	t.Cleanup(func() {
		p.end(syscall.SIGKILL)
		if t.Failed() {
			t.Logf("the end of the log of %v:\n%s", args[1:], p.life.Tail())
		}
	})
	return p
}

func (p *Process) start() {
	life, err := process.Start(fmt.Sprint(p.args[1:]), filepath.Join(p.t.TempDir(), "log"), nil, p.args...)
	Check(p.t, err)
	p.life, p.ended = life, false
}

// AwaitReady waits until the process says that it is.
func (p *Process) AwaitReady() {
	Await(p.t, "a process is ready", func() bool {
		log := p.life.Logged()
		return strings.Contains(log, "ready in ") || strings.Contains(log, "ready at ")
	})
}

// end sends a signal and waits. One that is asked to stop has ten seconds, and must not fail.
func (p *Process) end(signal syscall.Signal) {
	if p.ended {
		return
	}
	p.ended = true
	if err := p.life.End(signal, 10*time.Second); err != nil {
		p.t.Error(err)
	}
}
