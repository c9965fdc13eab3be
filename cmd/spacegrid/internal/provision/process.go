package provision

import (
	"encoding/json"
	"errors"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spacegrid/spacegrid/internal/admin/autoscale"
)

// versionVariable tells an instance the version that it reports to the grid.
const versionVariable = "SPACEGRID_UNIT_VERSION"

// logTailBytes is how much of the end of a log is searched for the cause of an exit.
const logTailBytes = 16 << 10

// operatorVariables hold the provisioner's own login, which has more rights than a worker needs.
var operatorVariables = []string{"SPACEGRID_TOKEN", "SPACEGRID_USER", "SPACEGRID_PASSWORD", "SPACEGRID_ADMIN"}

// process is a worker or a member, started or adopted by this provisioner.
//
// A local process inherits a locked file, its record, and so holds the lock for exactly as long as
// it lives. That lets a later provisioner find it even before it has attached, and never mistake
// another process with the same PID for it.
type process struct {
	autoscale.Process

	record   string      // path; empty for a worker that is known only from the list of instances
	exit     chan string // receives the exit status; nil if the process is not a child
	logStart int64       // offset of its first line in its log

	wasReady  bool
	unheardAt time.Time     // since when it has not been ready, or after that not been listed
	grace     time.Duration // that it needs to finish its work
	killAt    time.Time     // set when it is told to stop
}

// startProcess runs a command line in the directory workDir, with further environment variables.
func startProcess(d stateDir, workDir string, info autoscale.Process, words, env []string) (_ *process, err error) {
	log, err := os.OpenFile(d.logPath(info.Name), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		return nil, err
	}
	defer log.Close()
	p := &process{Process: info, record: d.path("processes", info.Name), exit: make(chan string, 1), unheardAt: info.Started}
	if p.logStart, err = log.Seek(0, io.SeekEnd); err != nil {
		return nil, err
	}
	record, err := os.OpenFile(p.record, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, err
	}
	defer record.Close()
	defer func() {
		if err != nil {
			err = errors.Join(err, os.Remove(p.record))
		}
	}()
	if _, err := tryLock(record); err != nil { // the file is new, so nothing else holds the lock
		return nil, err
	}
	// The record gets one line before the start and one with the PID after it. If the provisioner
	// dies between the two, its successor still knows that the process exists.
	lines := json.NewEncoder(record)
	if err := lines.Encode(p.Process); err != nil {
		return nil, err
	}
	cmd := exec.Command(words[0], words[1:]...) //nolint:gosec,noctx // the operator's program, which must outlive this one
	cmd.Dir, cmd.Stdout, cmd.Stderr, cmd.ExtraFiles, cmd.SysProcAttr = workDir, log, log, []*os.File{record}, detached()
	cmd.Env = append(programEnvironment(), versionVariable+"="+info.Version)
	cmd.Env = append(cmd.Env, env...)
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	p.PID = cmd.Process.Pid
	_ = lines.Encode(p.Process) //nolint:errchkjson // without it, a successor learns the PID from the list of instances
	go func() {
		_ = cmd.Wait() // ProcessState has the outcome
		signalGroup(cmd.Process.Pid, syscall.SIGKILL)
		p.exit <- cmd.ProcessState.String()
	}()
	return p, nil
}

// programEnvironment returns the provisioner's variables without its login.
func programEnvironment() []string {
	return slices.DeleteFunc(os.Environ(), func(entry string) bool {
		name, _, _ := strings.Cut(entry, "=")
		return slices.Contains(operatorVariables, name)
	})
}

// adoptProcesses returns the processes that an earlier provisioner has left running, and removes
// the records of those that have ended.
func adoptProcesses(d stateDir, now time.Time) (running []*process, err error) {
	entries, err := os.ReadDir(d.path("processes"))
	if err != nil {
		return nil, err
	}
	for _, e := range entries {
		p := &process{record: d.path("processes", e.Name()), unheardAt: now}
		if _, ended := p.ended(); ended {
			continue
		}
		text, err := os.ReadFile(p.record)
		if err != nil {
			return nil, err
		}
		for line := range strings.Lines(string(text)) {
			_ = json.Unmarshal([]byte(line), &p.Process) // the last line may be incomplete
		}
		p.Name, p.State = e.Name(), autoscale.Starting
		running = append(running, p)
	}
	return running, nil
}

// ended reports whether a local process has ended, and how. It then removes the record.
func (p *process) ended() (how string, ended bool) {
	switch {
	case p.exit != nil:
		select {
		case how = <-p.exit:
		default:
			return "", false
		}
	case p.record == "" || isLocked(p.record):
		return "", false
	default:
		how = "exit status unknown"
	}
	_ = os.Remove(p.record) // if it stays, the next start under this name reports it
	return how, true
}

func isLocked(path string) bool {
	f, err := os.Open(path)
	if err != nil {
		return !errors.Is(err, os.ErrNotExist)
	}
	defer f.Close()
	free, _ := tryLock(f) // in doubt the process lives, which starts no duplicate
	return !free
}

// lastWords returns the line of the process's log that best explains its end: the last error or
// panic, or else the last line.
func (p *process) lastWords(d stateDir) string {
	f, err := os.Open(d.logPath(p.Name))
	if err != nil {
		return ""
	}
	defer f.Close()
	size, _ := f.Seek(0, io.SeekEnd)
	tail, _ := io.ReadAll(io.NewSectionReader(f, max(p.logStart, size-logTailBytes), logTailBytes))
	lines := strings.Split(strings.TrimSpace(string(tail)), "\n")
	for _, line := range slices.Backward(lines) {
		if strings.HasPrefix(line, "error:") || strings.HasPrefix(line, "panic:") {
			return line
		}
	}
	return lines[len(lines)-1]
}
