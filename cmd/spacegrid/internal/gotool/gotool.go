// Package gotool runs the go command for the subcommands that write and build applications.
package gotool

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"time"
)

const (
	// runTimeout limits one command, which may have to download and compile everything.
	runTimeout = 30 * time.Minute
	// outputDelay is how long the compilers of a command that was killed may keep its output open.
	outputDelay = time.Second
)

// ErrMissing means that there is no go command.
var ErrMissing = errors.New("an application is built with Go 1.27 or later, and there is no go command in PATH: install it from https://go.dev/dl")

// Check returns [ErrMissing] or nil.
func Check() error {
	if _, err := exec.LookPath("go"); err != nil {
		return ErrMissing
	}
	return nil
}

// Run runs go in a directory, with more variables in its environment, and returns its standard output. It blocks for at
// most 30 minutes. An error has the command's messages.
func Run(ctx context.Context, dir string, env []string, args ...string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, runTimeout)
	defer cancel()
	var messages bytes.Buffer
	cmd := exec.CommandContext(ctx, "go", args...) //nolint:gosec // the arguments come from this program
	cmd.Dir, cmd.Stderr, cmd.WaitDelay = dir, &messages, outputDelay
	cmd.Env = append(cmd.Environ(), env...)
	out, err := cmd.Output()
	if err != nil {
		return out, fmt.Errorf("go %s: %w\n%s", args[0], err, bytes.TrimSpace(messages.Bytes()))
	}
	return out, nil
}
