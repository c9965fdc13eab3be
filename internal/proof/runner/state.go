package main

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"

	"github.com/spacegrid/spacegrid/internal/proof/runner/plan"
)

const (
	// stateDir has the state, its lock and the logs.
	stateDir  = "bin/long"
	stateFile = stateDir + "/state.json"
	// gitLimit is how long git may take to describe the work tree. It counts against the budget.
	gitLimit = 30 * time.Second
)

// state is what `make long` keeps between its runs.
type state struct {
	Parts map[string]plan.History `json:"parts"`
	// Run is the run that is in progress, or was interrupted.
	Run *progress `json:"run,omitempty"`
}

// progress is what a run needs to resume.
type progress struct {
	Settings settings      `json:"settings"`
	Commit   string        `json:"commit"`
	Seed     uint64        `json:"seed"`
	Spent    time.Duration `json:"spent_ns"`
	Done     []string      `json:"done"` // the parts that have ended, in that order
}

func loadState(root string) (state, error) {
	s := state{Parts: map[string]plan.History{}}
	text, err := os.ReadFile(filepath.Join(root, stateFile)) //nolint:gosec // a path in the developer's clone
	if errors.Is(err, fs.ErrNotExist) {
		return s, nil
	}
	if err == nil {
		err = json.Unmarshal(text, &s)
	}
	if err == nil && s.Parts == nil {
		err = errors.New("it has no parts")
	}
	if err != nil {
		return s, fmt.Errorf("read %s: %w; remove it to forget all results", stateFile, err)
	}
	return s, nil
}

// save replaces the file atomically, so that a kill leaves the old state or the new one.
func (s state) save(root string) error {
	text, err := json.MarshalIndent(s, "", " ")
	if err != nil {
		return err
	}
	name := filepath.Join(root, stateFile)
	if err := os.WriteFile(name+".new", text, 0o644); err != nil { //nolint:gosec // a path in the developer's clone
		return fmt.Errorf("save the results: %w", err)
	}
	return os.Rename(name+".new", name) //nolint:gosec // a path in the developer's clone
}

// lockState keeps other runs out until the file is closed or the process ends.
func lockState(root string) (*os.File, error) {
	if err := os.MkdirAll(filepath.Join(root, stateDir), 0o755); err != nil { //nolint:gosec // a path in the developer's clone
		return nil, err
	}
	file, err := os.Create(filepath.Join(root, stateDir, "lock")) //nolint:gosec // a path in the developer's clone
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(file.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		file.Close()
		return nil, fmt.Errorf("another `make long` is running in this directory: wait for it, or stop it (%w)", err)
	}
	return file, nil
}

// describeTree returns the commit of the work tree, followed by a digest of its uncommitted changes if it has any.
func describeTree(ctx context.Context, root string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, gitLimit)
	defer cancel()
	const script = `git rev-parse --short=12 HEAD && git diff --binary HEAD -- &&
		git ls-files --others --exclude-standard | git hash-object --stdin-paths`
	var complaint bytes.Buffer
	cmd := exec.CommandContext(ctx, "sh", "-c", script)
	cmd.Dir, cmd.Stderr, cmd.WaitDelay = root, &complaint, time.Second
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("results are kept by commit, so run this in a git clone: %w: %s", err, bytes.TrimSpace(complaint.Bytes()))
	}
	commit, changes, _ := bytes.Cut(out, []byte("\n"))
	if len(changes) == 0 {
		return string(commit), nil
	}
	digest := sha256.Sum256(changes)
	return fmt.Sprintf("%s+%x", commit, digest[:4]), nil
}
