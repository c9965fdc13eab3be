package main

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"os/exec"
	"sync"
	"syscall"
	"time"
)

// lineMax is the longest piece of output that is judged as one line. A longer line is passed on in pieces.
const lineMax = 1 << 20

// watchdog leads the process group of a command. Its input ends when the runner dies, even by SIGKILL, and it then
// stops the group as the runner would have. While it lives, the group's number cannot be reused.
const watchdog = `trap '' TERM; read -r _; kill -s TERM 0; sleep "$0"; kill -s KILL 0`

// shell runs a line in a process group of its own, and passes each line of its output to see. When the command or
// ctx ends, the group gets SIGTERM, and SIGKILL after r.grace at the latest. It returns ctx's error if ctx ended first.
func (r *runner) shell(ctx context.Context, line string, env []string, see func(line string)) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	unbound := context.WithoutCancel(ctx)                                                       // exec would kill one process, not the group
	leader := exec.CommandContext(unbound, "sh", "-c", watchdog, fmt.Sprint(r.grace.Seconds())) //nolint:gosec // a constant script
	leader.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if _, err := leader.StdinPipe(); err != nil { // Wait closes it
		return err
	}
	if err := leader.Start(); err != nil {
		return fmt.Errorf("start sh: %w", err)
	}
	group := leader.Process.Pid
	var readers sync.WaitGroup
	output, input, err := os.Pipe()
	defer func() {
		_ = syscall.Kill(-group, syscall.SIGKILL) // it fails only if the group is gone
		_ = leader.Wait()                         // it was killed
		output.Close()                            // a process that has left the group may still hold the other end
		readers.Wait()
	}()
	if err != nil {
		return err
	}

	cmd := exec.CommandContext(unbound, "sh", "-c", line) //nolint:gosec // the table's command, with the developer's variables
	cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr = r.root, env, input, input
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pgid: group}
	err = cmd.Start()
	input.Close()
	if err != nil {
		return fmt.Errorf("start sh: %w", err)
	}
	exited, drained := make(chan error, 1), make(chan struct{})
	readers.Go(func() { exited <- cmd.Wait() })
	readers.Go(func() {
		defer close(drained)
		readLines(output, see)
	})

	select {
	case err = <-exited:
	case <-ctx.Done():
		err = ctx.Err()
	}
	// The output ends when the last process that has inherited it has ended.
	_ = syscall.Kill(-group, syscall.SIGTERM) // as above
	select {
	case <-drained:
	case <-time.After(r.grace):
	}
	return err
}

func readLines(output *os.File, see func(line string)) {
	reader := bufio.NewReaderSize(output, lineMax)
	for {
		line, _, err := reader.ReadLine()
		if err != nil {
			return
		}
		see(string(line))
	}
}
