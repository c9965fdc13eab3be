package main

import (
	"bufio"
	"bytes"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
)

// startRead starts a command line whose output and log somebody reads who goes away
// after the first line, as `… 2>&1 | head -1` does.
func startRead(t *testing.T, args ...string) *exec.Cmd {
	t.Helper()
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	c := exec.CommandContext(t.Context(), "spacegrid", args...)
	c.Stdout, c.Stderr = w, w
	err = c.Start()
	_ = w.Close()
	if err != nil {
		t.Fatal(err)
	}
	line, err := bufio.NewReader(r).ReadString('\n')
	if err != nil {
		t.Fatalf("%v after %q", err, line)
	}
	if err := r.Close(); err != nil {
		t.Fatal(err)
	}
	return c
}

// stopInPeace asks a process to end, which it does as if nothing had happened. It has
// something to say then.
func stopInPeace(t *testing.T, c *exec.Cmd) {
	t.Helper()
	if err := c.Process.Signal(syscall.SIGTERM); err != nil {
		t.Error(err)
	}
	if err := c.Wait(); err != nil {
		t.Errorf("%v: %v", c.Args[1], err)
	}
}

// A member and a writer live on when the reader of their log goes away.
func TestMembersOutliveTheirReaders(t *testing.T) {
	for _, command := range []string{"serve", "dev"} {
		t.Run(command, func(t *testing.T) {
			addrs, err := lab.FreePorts(t.Context(), portsPerMember)
			if err != nil {
				t.Fatal(err)
			}
			member := startRead(t, command, "--resp", addrs[0], "--http", addrs[1], "--listen", addrs[2], "--gossip", addrs[3], "--log-level", "debug")
			out, err := exec.CommandContext(t.Context(), "spacegrid", "write", "default", "a", "1", "--addr", addrs[2]).CombinedOutput()
			if err != nil {
				t.Errorf("write: %v\n%s", err, out)
			}
			if command == "dev" {
				printersEnd(t, addrs[2])
			}
			stopInPeace(t, member)
		})
	}
	t.Run("writer", func(t *testing.T) {
		stopInPeace(t, startRead(t, "writer", "--dir", filepath.Join(t.TempDir(), "w"), "--listen", "127.0.0.1:0"))
	})
}

// printersEnd sees that a command that is there to print ends without a word when
// nobody reads it any more.
func printersEnd(t *testing.T, addr string) {
	t.Helper()
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	_ = r.Close()
	var log bytes.Buffer
	c := exec.CommandContext(t.Context(), "spacegrid", "watch", "default", "--snapshot", "--addr", addr)
	c.Stdout, c.Stderr = w, &log
	err = c.Run()
	_ = w.Close()
	var exit *exec.ExitError
	if !errors.As(err, &exit) || exit.Sys().(syscall.WaitStatus).Signal() != syscall.SIGPIPE || log.Len() > 0 {
		t.Errorf("watch ended with %v and said %q", err, &log)
	}
}
