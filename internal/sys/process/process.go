package process

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"syscall"
	"time"
)

const (
	// stopTime is how long a process may take to end when it is asked to.
	stopTime = 20 * time.Second
	// readyTime is how long AwaitLine waits.
	readyTime = 30 * time.Second
	// logTail is how much of a process's log is shown when it failed.
	logTail = 4 << 10
	// linesKept is how many unread lines of output are kept. Further ones are dropped, so that a
	// process does not block when nobody reads. A test that restarts members reads nothing for
	// seconds, while its clients print a line for each request.
	linesKept = 1 << 15
)

// Process is a child process. One goroutine waits for it, so its methods may be called
// concurrently, and after it has ended.
type Process struct {
	name string
	log  string // file that its standard error is appended to

	cmd   *exec.Cmd
	stdin io.Closer     // nil after StartCommand
	lines chan string   // its standard output
	ended chan struct{} // closed after it has been waited for
	err   error         // of the wait; valid after ended
}

// Start runs a program. Its standard output comes line by line through Lines, its
// standard error is appended to a file, and env, as name=value, is added to its
// environment. Its standard input is a pipe that closes when this process dies,
// however it dies. The caller must end it.
func Start(name, log string, env []string, command ...string) (*Process, error) {
	//nolint:gosec,noctx // the program under test, or a tool that was looked up; it is ended by Kill, Stop or End
	cmd := exec.Command(command[0], command[1:]...)
	cmd.Env = append(os.Environ(), env...)
	return start(name, log, cmd, true)
}

// StartCommand runs a command that the caller has prepared, and appends both of its
// outputs to a file. The caller must end it, and must not call cmd.Wait.
func StartCommand(name, log string, cmd *exec.Cmd) (*Process, error) {
	return start(name, log, cmd, false)
}

func start(name, log string, cmd *exec.Cmd, piped bool) (*Process, error) {
	out, err := os.OpenFile(log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return nil, err
	}
	defer out.Close() // the process has its own handle
	p := &Process{name: name, log: log, cmd: cmd, lines: make(chan string, linesKept), ended: make(chan struct{})}
	cmd.Stderr = out
	var stdout io.Reader
	if piped {
		if p.stdin, err = cmd.StdinPipe(); err != nil {
			return nil, err
		}
		if stdout, err = cmd.StdoutPipe(); err != nil {
			return nil, err
		}
	} else {
		cmd.Stdout = out
	}
	started := make(chan error)
	go func() {
		// The kernel sends the signal of EndWithParent when the starting thread ends, so
		// that thread is kept for as long as the process runs.
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		err := cmd.Start()
		started <- err
		if err == nil {
			p.watch(stdout)
		}
	}()
	if err := <-started; err != nil {
		return nil, fmt.Errorf("process: start %s: %w", name, err)
	}
	return p, nil
}

// watch reads stdout, which may be nil, to its end, and then waits for the process.
func (p *Process) watch(stdout io.Reader) {
	if stdout != nil {
		s := bufio.NewScanner(stdout)
		s.Buffer(nil, 1<<20)
		for s.Scan() {
			select {
			case p.lines <- s.Text():
			default: // nobody listens any more
			}
		}
	}
	p.err = p.cmd.Wait()
	close(p.lines)
	close(p.ended)
}

// Name returns the name that the process was started under.
func (p *Process) Name() string { return p.name }

// PID returns the process's number, also after its end.
func (p *Process) PID() int { return p.cmd.Process.Pid }

// Log returns the path of the file with its standard error.
func (p *Process) Log() string { return p.log }

// Lines returns its standard output, line by line. It is closed at the end.
func (p *Process) Lines() <-chan string { return p.lines }

// Ended is closed when the process has ended.
func (p *Process) Ended() <-chan struct{} { return p.ended }

// Err returns how the process has ended, after Ended is closed: nil for well.
func (p *Process) Err() error { return p.err }

// Running reports whether the process has not been waited for yet.
func (p *Process) Running() bool {
	select {
	case <-p.ended:
		return false
	default:
		return true
	}
}

// Signal sends a signal. It is no error if the process has ended already.
func (p *Process) Signal(s os.Signal) error {
	if err := p.cmd.Process.Signal(s); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return fmt.Errorf("process: signal %s: %w", p.name, err)
	}
	return nil
}

// Kill ends the process with SIGKILL and waits for it.
func (p *Process) Kill() {
	// The one error there can be is that it has ended already.
	_ = p.cmd.Process.Kill()
	<-p.ended
}

// Dismiss closes the process's standard input, for those that end with it.
// The process must come from Start.
func (p *Process) Dismiss() error { return p.stdin.Close() }

// Output reads the process's standard output to its end and waits for it. It fails
// if the process does.
func (p *Process) Output(ctx context.Context) ([]string, error) {
	var all []string
	for {
		select {
		case line, more := <-p.lines:
			if more {
				all = append(all, line)
				continue
			}
			<-p.ended
			if p.err != nil {
				return nil, fmt.Errorf("process: %s: %w: %s", p.name, p.err, p.Tail())
			}
			return all, nil
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// AwaitLine waits until the process has said a line.
func (p *Process) AwaitLine(ctx context.Context, want string) error {
	ctx, cancel := context.WithTimeout(ctx, readyTime)
	defer cancel()
	for {
		select {
		case line, ok := <-p.lines:
			if !ok {
				return fmt.Errorf("process: %s ended: %s", p.name, p.Tail())
			}
			if line == want {
				return nil
			}
		case <-ctx.Done():
			return fmt.Errorf("process: %s is not ready: %w: %s", p.name, ctx.Err(), p.Tail())
		}
	}
}

// Stop asks the process to end, insists after a while, and waits for it. It fails
// if the process had to be killed or ended badly.
func (p *Process) Stop() error { return p.End(syscall.SIGTERM, stopTime) }

// End is Stop with another signal and time limit. Death by SIGKILL is no error if
// that is the signal.
func (p *Process) End(signal syscall.Signal, limit time.Duration) error {
	if err := p.Signal(signal); err != nil {
		return err
	}
	select {
	case <-p.ended:
	case <-time.After(limit):
		p.Kill()
		return fmt.Errorf("process: %s did not stop within %s: %s", p.name, limit, p.Tail())
	}
	if p.err != nil && (signal != syscall.SIGKILL || !p.Killed()) {
		return fmt.Errorf("process: %s ended badly: %w: %s", p.name, p.err, p.Tail())
	}
	return nil
}

// Killed reports whether the operating system ended the process with SIGKILL.
func (p *Process) Killed() bool {
	if p.Running() || p.cmd.ProcessState == nil {
		return false
	}
	status, ok := p.cmd.ProcessState.Sys().(syscall.WaitStatus)
	return ok && status.Signaled() && status.Signal() == syscall.SIGKILL
}

// ExitCode returns the exit status, or -1 if the process runs or a signal has ended it.
func (p *Process) ExitCode() int {
	if p.Running() {
		return -1
	}
	return p.cmd.ProcessState.ExitCode()
}

// Logged returns the whole log, or the text of the error if it cannot be read.
func (p *Process) Logged() string {
	b, err := os.ReadFile(p.log)
	if err != nil {
		return err.Error()
	}
	return string(b)
}

// Tail returns the end of the process's log.
func (p *Process) Tail() string {
	log := p.Logged()
	return strings.TrimSpace(log[max(0, len(log)-logTail):])
}
