package bench

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"syscall"
)

// peers returns those of some peers that the program of bench/peers can start, and notes
// their versions, or why they are left out.
func (c CompareConfig) peers(ctx context.Context, report *Report, names ...string) (targets []target) {
	for _, name := range names {
		if c.Peers == "" {
			report.notef("not compared with %s: make compare builds what measures it", name)
		} else if about, err := askPeers(ctx, c.Peers, name); err != nil {
			report.notef("not compared with %s: %v", name, err)
		} else {
			report.notef("%s: %s", name, about)
			targets = append(targets, target{name: name, peers: c.Peers})
		}
	}
	return targets
}

// measurePeer has the program start a peer, make one run at it and end it.
func measurePeer(ctx context.Context, program, name string, w Workload, l Load) (r Result, err error) {
	run, err := json.Marshal(Cell{Workload: w, Load: l})
	if err != nil {
		return r, err
	}
	out, err := askPeers(ctx, program, name, string(run))
	if err == nil {
		err = json.Unmarshal(out, &r)
	}
	return r, err
}

func askPeers(ctx context.Context, program string, args ...string) ([]byte, error) {
	cmd := exec.CommandContext(ctx, program, args...) //nolint:gosec // those who measure say which program
	cmd.WaitDelay = stopTimeout
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) } // it has servers to end
	out, err := cmd.Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return nil, fmt.Errorf("%w: %s", err, bytes.TrimSpace(exit.Stderr))
	}
	return bytes.TrimSpace(out), err
}
