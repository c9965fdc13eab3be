package rigtest

import (
	"bytes"
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/internal/sys/ports"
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
	t    *testing.T
	args []string
	log  string // of its present life
	cmd  *exec.Cmd
}

// Start starts a program.
func Start(t *testing.T, args ...string) *Process {
	p := &Process{t: t, args: args, log: filepath.Join(t.TempDir(), "log")}
	p.start()
	t.Cleanup(func() {
		p.end(syscall.SIGKILL)
		if log := p.said(); t.Failed() {
			t.Logf("the end of the log of %v:\n%s", args[1:], log[max(0, len(log)-2000):])
		}
	})
	return p
}

func (p *Process) start() {
	log, err := os.Create(p.log)
	Check(p.t, err)
	defer log.Close()
	p.cmd = exec.CommandContext(context.Background(), p.args[0], p.args[1:]...) //nolint:gosec // what the test has built
	p.cmd.Stderr = log
	Check(p.t, p.cmd.Start())
}

func (p *Process) said() []byte {
	log, err := os.ReadFile(p.log)
	Check(p.t, err)
	return log
}

// AwaitReady waits until the process says that it is.
func (p *Process) AwaitReady() {
	Await(p.t, "a process is ready", func() bool {
		return bytes.Contains(p.said(), []byte("ready in ")) || bytes.Contains(p.said(), []byte("ready at "))
	})
}

// end sends a signal and waits. One that is asked to stop has ten seconds, and must not fail.
func (p *Process) end(signal syscall.Signal) {
	process := p.cmd.Process
	if process.Signal(signal) != nil {
		return // it was ended before
	}
	defer time.AfterFunc(10*time.Second, func() { _ = process.Kill() }).Stop()
	if err := p.cmd.Wait(); err != nil && (signal != syscall.SIGKILL || p.cmd.ProcessState.Exited()) {
		p.t.Errorf("%v: %v\n%s", p.args[1:], err, p.said())
	}
}
