// Command peers measures other systems as spacegrid bench compare measures Spacegrid, each
// through its own Go client. It is a module of its own: nothing that they need becomes a part of
// Spacegrid.
//
//	peers NAME        says what would be measured, or fails if it is not installed
//	peers NAME CELL   starts it, offers the workload and load of a cell, and prints the result
//
// Cell and result are JSON, as in a report.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/spacegrid/spacegrid/bench"
	"github.com/spacegrid/spacegrid/internal/sys/process"
)

const startTimeout = time.Minute

var peers = map[string]struct {
	program string // on the search path, if it needs one
	about   string
	start   func(context.Context, *servers) (client, error)
}{
	"nats":           {"nats-server", "a key-value bucket of JetStream in memory, on three servers", startNATS},
	"etcd":           {"etcd", "one server", startEtcd},
	"olric":          {"", aboutOlric + ", called over TCP", startOlric(false)},
	"olric-embedded": {"", aboutOlric + ", called through the first", startOlric(true)},
}

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "peers:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	if len(args) == 0 || peers[args[0]].start == nil {
		return errors.New("usage: peers nats|etcd|olric|olric-embedded [CELL]")
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	peer := peers[args[0]]
	if len(args) == 1 {
		return describe(ctx, peer.program, peer.about)
	}
	var cell bench.Cell
	if err := json.Unmarshal([]byte(args[1]), &cell); err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "spacegrid-peer-")
	if err != nil {
		return err
	}
	s := &servers{program: peer.program, dir: dir}
	defer s.close()
	starting, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	c, err := peer.start(starting, s)
	if err == nil {
		err = await(starting, func(ctx context.Context) error { return c.put(ctx, "ready", []byte("yes")) })
	}
	if err != nil {
		return err
	}
	result, err := bench.RunMetered(ctx, cell.Workload, cell.Load, func(context.Context, int) (bench.Client, error) { return c, nil }, s.pids())
	if err != nil {
		return err
	}
	return json.NewEncoder(os.Stdout).Encode(result)
}

func describe(ctx context.Context, program, about string) error {
	if program != "" {
		out, err := exec.CommandContext(ctx, program, "--version").Output()
		if err != nil {
			return err
		}
		version, _, _ := strings.Cut(string(out), "\n")
		about = version + ", " + about
	}
	_, err := fmt.Fprintln(os.Stdout, about)
	return err
}

// await calls ready until it succeeds or ctx ends.
func await(ctx context.Context, ready func(context.Context) error) error {
	for {
		attempt, cancel := context.WithTimeout(ctx, 2*time.Second)
		err := ready(attempt)
		cancel()
		if err == nil || ctx.Err() != nil {
			return err
		}
		time.Sleep(100 * time.Millisecond)
	}
}

// client is what all callers share, as those of a grid handle do.
type client struct {
	put func(ctx context.Context, key string, value []byte) error
	get func(ctx context.Context, key string) error
}

// Do carries out operations one after the other.
func (c client) Do(ctx context.Context, ops []bench.Op) (out bench.Outcome, _ error) {
	for _, op := range ops {
		var err error
		if op.Read {
			err = c.get(ctx, string(op.Key))
		} else {
			err = c.put(ctx, string(op.Key), op.Value)
		}
		if err != nil {
			out.Failed, out.Err = out.Failed+1, err
		}
	}
	return out, ctx.Err()
}

// Close leaves the connections to the end of the process.
func (client) Close() error { return nil }

// servers are the processes of a peer, and their folder.
type servers struct {
	program, dir string
	running      []*process.Process
}

func (s *servers) start(args ...string) error {
	cmd := exec.Command(s.program, args...)
	cmd.Dir = s.dir
	p, err := process.StartCommand(s.program, os.DevNull, cmd)
	if err == nil {
		s.running = append(s.running, p)
	}
	return err
}

func (s *servers) pids() (pids []int) {
	for _, p := range s.running {
		pids = append(pids, p.PID())
	}
	return pids
}

// close ends them. How they end says nothing about what was measured.
func (s *servers) close() {
	for _, p := range s.running {
		p.Kill()
	}
	_ = os.RemoveAll(s.dir)
}
