package process_test

import (
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/internal/sys/process"
)

// A process is seen to its end, whatever that is.
func TestProcess(t *testing.T) {
	log := filepath.Join(t.TempDir(), "log")
	run := func(script string) *process.Process {
		p, err := process.Start("script", log, []string{"WORD=hello"}, "sh", "-c", script)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(p.Kill)
		return p
	}
	if lines, err := run("echo $WORD; echo there").Output(t.Context()); err != nil || strings.Join(lines, " ") != "hello there" {
		t.Errorf("%q, %v", lines, err)
	}
	if _, err := run("echo no good >&2; exit 3").Output(t.Context()); err == nil || !strings.Contains(err.Error(), "no good") {
		t.Errorf("a bad end: %v", err)
	}
	polite := run("trap 'exit 0' TERM; echo ready; while :; do sleep 0.01; done")
	if err := errors.Join(polite.AwaitLine(t.Context(), "ready"), polite.Stop()); err != nil {
		t.Errorf("stopped: %v", err)
	}
	p := run("exec sleep 60")
	if p.Kill(); !p.Killed() || p.Running() {
		t.Error("it was not killed")
	}
	if p := run("cat; echo over"); p.Dismiss() != nil {
		t.Error("its input could not be closed")
	} else if lines, err := p.Output(t.Context()); err != nil || len(lines) != 1 {
		t.Errorf("it went on without input: %q, %v", lines, err)
	}
}

// Lines that nobody reads for a while are kept.
func TestUnreadLines(t *testing.T) {
	p, err := process.Start("seq", filepath.Join(t.TempDir(), "log"), nil, "seq", "10000")
	if err != nil {
		t.Fatal(err)
	}
	<-p.Ended()
	if lines, err := p.Output(t.Context()); err != nil || len(lines) != 10000 {
		t.Errorf("%d lines, %v", len(lines), err)
	}
}

// End waits for the process and kills it at the limit. It reports every end but a clean exit and a
// requested kill. Both outputs of a prepared command are in its log.
func TestEnd(t *testing.T) {
	for name, c := range map[string]struct {
		trap   string
		signal syscall.Signal
		limit  time.Duration
		status int
		want   string
	}{
		"clean":   {"exit 0", syscall.SIGTERM, time.Minute, 0, "<nil>"},
		"failed":  {"exit 3", syscall.SIGTERM, time.Minute, 3, "exit status 3: out\nerr"},
		"ignored": {"", syscall.SIGTERM, time.Millisecond, -1, "did not stop within 1ms"},
		"killed":  {"", syscall.SIGKILL, time.Minute, -1, "<nil>"},
	} {
		t.Run(name, func(t *testing.T) {
			cmd := exec.Command("sh", "-c", `trap "$0" TERM; echo out; echo err >&2; while :; do sleep 0.01; done`, c.trap)
			cmd.SysProcAttr = process.EndWithParent(syscall.SIGKILL)
			p, err := process.StartCommand(name, filepath.Join(t.TempDir(), "log"), cmd)
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(p.Kill)
			for began := time.Now(); p.Logged() != "out\nerr\n"; time.Sleep(time.Millisecond) {
				if time.Since(began) > time.Minute {
					t.Fatalf("the log is %q", p.Logged())
				}
			}
			if err := p.End(c.signal, c.limit); !strings.Contains(fmt.Sprint(err), c.want) || p.Running() || p.ExitCode() != c.status {
				t.Errorf("status %d and %v, want %d and %q", p.ExitCode(), err, c.status, c.want)
			}
		})
	}
}
