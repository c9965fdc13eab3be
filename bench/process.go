package bench

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"

	launcher "github.com/spacegrid/spacegrid/internal/sys/process"
)

// stopTimeout is how long a process may take to end by itself after it was
// asked to, before it is killed.
const stopTimeout = 5 * time.Second

// process is a server that a run has started, with a folder of its own.
type process struct {
	*launcher.Process
	dir string // removed by stop
	// patience is how long stop waits before it kills.
	patience time.Duration
}

// startProcess starts a program, found as a shell would find it here, in a new
// temporary folder. args makes its arguments, given the folder. The caller stops
// it.
func startProcess(name, program string, args func(dir string) []string) (*process, error) {
	return startProcessWith(name, program, nil, args)
}

// startProcessWith is startProcess with an environment. If env is nil, it is that of this process.
func startProcessWith(name, program string, env []string, args func(dir string) []string) (*process, error) {
	path, err := exec.LookPath(program)
	if err == nil {
		path, err = filepath.Abs(path) // its folder is another one
	}
	if err != nil {
		return nil, fmt.Errorf("bench: start %s: %w", name, err)
	}
	dir, err := os.MkdirTemp("", "spacegrid-bench-"+name+"-")
	if err != nil {
		return nil, fmt.Errorf("bench: start %s: %w", name, err)
	}
	// The process is ended by stop, politely first, where a context would kill it.
	//nolint:gosec // which program is started is for those to say who measure it
	cmd := exec.CommandContext(context.Background(), path, args(dir)...)
	cmd.Dir, cmd.Env = dir, env
	p, err := launcher.StartCommand(name, filepath.Join(dir, "output.log"), cmd)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("bench: %w", err), os.RemoveAll(dir))
	}
	return &process{Process: p, dir: dir, patience: stopTimeout}, nil
}

func (p *process) pid() int { return p.PID() }

// stop asks the process to end, kills it if it does not, waits for it and
// removes its folder. How it ended says nothing about what was measured.
func (p *process) stop() error {
	_ = p.End(syscall.SIGTERM, p.patience)
	return os.RemoveAll(p.dir)
}

// discard kills the process and removes its folder, for one whose graceful shutdown would only take time.
func (p *process) discard() error {
	p.Kill()
	return os.RemoveAll(p.dir)
}

// await calls ready until it succeeds, and returns early if the process ends.
func (p *process) await(ctx context.Context, ready func(context.Context) error) error {
	for {
		err := ready(ctx)
		if err == nil {
			return nil
		}
		select {
		case <-p.Ended():
			return fmt.Errorf("bench: %s ended at once: %w; its last words: %s", p.Name(), p.Err(), p.Tail())
		case <-ctx.Done():
			return fmt.Errorf("bench: %s does not answer: %w; its last words: %s", p.Name(), err, p.Tail())
		case <-time.After(20 * time.Millisecond):
		}
	}
}
