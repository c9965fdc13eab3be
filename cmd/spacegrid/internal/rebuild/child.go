package rebuild

import (
	"os/exec"
	"runtime"
	"syscall"
	"time"

	"github.com/spacegrid/spacegrid/internal/sys/process"
)

const (
	// stopTimeout is how long a program may take to end after SIGTERM. A member needs about ten seconds at most.
	stopTimeout = 30 * time.Second
	// outputDelay is how long a program's own children may keep its output open.
	outputDelay = time.Second
)

// child is a running program.
type child struct {
	cmd  *exec.Cmd
	done chan struct{} // closed once it has been waited for
}

func start(c *Config) (*child, error) {
	cmd := exec.Command(c.Program, c.Args...) //nolint:gosec,noctx // the user's own program; stop ends it
	cmd.Env, cmd.Stdout, cmd.Stderr, cmd.WaitDelay = append(cmd.Environ(), c.Env...), c.Out, c.Err, outputDelay
	cmd.SysProcAttr = process.EndWithParent(syscall.SIGTERM)
	p, started := &child{cmd, make(chan struct{})}, make(chan error)
	go func() {
		// The kernel sends the signal of EndWithParent when the starting thread ends, so that thread is kept.
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		defer close(p.done)
		err := cmd.Start()
		if started <- err; err == nil {
			_ = cmd.Wait() // state has the outcome
		}
	}()
	if err := <-started; err != nil {
		return nil, err
	}
	return p, nil
}

// ended returns a channel that is closed when the program has ended. That of a nil child never is.
func (p *child) ended() <-chan struct{} {
	if p == nil {
		return nil
	}
	return p.done
}

// state says how the program has ended.
func (p *child) state() string { return p.cmd.ProcessState.String() }

// stop ends the program and waits for it. It reports false if it had to be killed.
func (p *child) stop() bool {
	_ = p.cmd.Process.Signal(syscall.SIGTERM) // it may have ended already
	select {
	case <-p.done:
		return true
	case <-time.After(stopTimeout):
		_ = p.cmd.Process.Kill() // the same
		<-p.done
		return false
	}
}
