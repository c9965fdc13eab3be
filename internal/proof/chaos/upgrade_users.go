package chaos

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/workload"
)

const (
	// usersSpace is where the users' own entries are.
	usersSpace = "chaos-users"
	// usersPause is how long a user rests after each command: every one is a process.
	usersPause = 500 * time.Millisecond
	// commandTime bounds one command, which gives up by itself after thirty seconds.
	commandTime = 40 * time.Second
	// usageStatus is the exit status of a program that does not know a command.
	usageStatus = 2
	// A workload of the released program lasts probeTime, and then as long as its final
	// reads take, at most probeEnd.
	probeTime = 6 * time.Second
	probeEnd  = 2 * time.Minute
	probeRate = "40"
	// seenTime is how long a watch may take at the end until it has shown everything.
	seenTime = 30 * time.Second
)

// users are people and scripts who work with the programs of both builds: with single
// commands, with a watch that goes on, and with the workloads that the released program
// brings along.
type users struct {
	lab      *lab.Lab
	folder   string
	programs [2]string // by build
	watches  [2]*watch

	mu       sync.Mutex
	wrote    map[string]string // acknowledged
	requests int
	failed   []string
	verdicts map[string]*workload.Verdict // of released workloads that came to their end, by name
	ended    int                          // how many did
	broken   []string
}

func newUsers(l *lab.Lab, folder, from, to string) *users {
	return &users{
		lab: l, folder: folder, programs: [2]string{released: from, current: to},
		wrote: map[string]string{}, verdicts: map[string]*workload.Verdict{},
	}
}

// run runs a command of a build's program against some members, and returns what it wrote
// and its exit status.
func (u *users) run(ctx context.Context, b build, addrs []string, args ...string) (out []byte, status int, err error) {
	ctx, cancel := context.WithTimeout(ctx, commandTime)
	defer cancel()
	args = append(args, "-o", "json", "--addr", strings.Join(addrs, ","))
	//nolint:gosec // the programs under test
	c := exec.CommandContext(ctx, u.programs[b], args...)
	var stdout, stderr bytes.Buffer
	c.Stdout, c.Stderr = &stdout, &stderr
	if err := c.Run(); err != nil {
		return stdout.Bytes(), c.ProcessState.ExitCode(), fmt.Errorf("chaos: the %s program: %.60s: %w: %.300s", b, strings.Join(args, " "), err, bytes.TrimSpace(stderr.Bytes()))
	}
	return stdout.Bytes(), 0, nil
}

// request is a command that has to succeed. It reports whether it did. With one address it
// is for a member that is ready: that it does not serve the program is a broken promise.
func (u *users) request(ctx context.Context, b build, addrs []string, args ...string) (out []byte, ok bool) {
	out, _, err := u.run(ctx, b, addrs, args...)
	if ctx.Err() != nil {
		return nil, false
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	u.requests++
	switch {
	case err == nil:
		return out, true
	case len(addrs) == 1:
		u.broken = append(u.broken, err.Error())
	default:
		u.failed = append(u.failed, err.Error())
	}
	return out, false
}

// trouble reports whether a user has seen a broken promise.
func (u *users) trouble() bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	return len(u.broken) > 0
}

// exchange writes an entry with one command and reads it with another one.
func (u *users) exchange(ctx context.Context, b build, key string, first, second []string) {
	if _, ok := u.request(ctx, b, first, "write", usersSpace, key, "of "+key); !ok {
		return
	}
	u.mu.Lock()
	u.wrote[key] = "of " + key
	u.mu.Unlock()
	out, ok := u.request(ctx, b, second, "read", usersSpace, key)
	if !ok {
		return
	}
	var e struct {
		Value string `json:"value"`
	}
	if err := json.Unmarshal(out, &e); err != nil || e.Value != "of "+key {
		u.breakf("%s was written and reads as %q through the %s program", key, out, b)
	}
}

func (u *users) breakf(format string, args ...any) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.broken = append(u.broken, fmt.Sprintf(format, args...))
}

// begin makes the users' space and begins to watch it.
func (u *users) begin(ctx context.Context) error {
	if _, _, err := u.run(ctx, released, u.lab.Addrs(), "space", "create", usersSpace, "--shape", "bytes"); err != nil {
		return &invalidError{err}
	}
	for b := range u.watches {
		u.watches[b] = &watch{users: u, build: build(b), seen: map[string]bool{}, stop: make(chan struct{})}
		u.watches[b].done.Go(u.watches[b].follow)
	}
	return nil
}

// visit uses every member by itself with the programs of both builds: one of them for a
// write, one for a read, and one to define a space.
func (u *users) visit(ctx context.Context, number int) {
	addrs := u.lab.Addrs()
	at := func(i int) []string { return addrs[(number+i)%len(addrs):][:1] }
	var all sync.WaitGroup
	for b := range u.programs {
		all.Go(func() {
			u.exchange(ctx, build(b), fmt.Sprintf("visit-%d-%s", number, build(b)), at(b), at(b+1))
			for i := 2; i < len(addrs); i++ {
				u.request(ctx, build(b), at(b+i), "space", "create", fmt.Sprintf("chaos-visit-%d-%s", number, build(b)))
			}
		})
	}
	all.Wait()
}

// work has users at work until ctx ends, while members come and go. names are the workloads
// for the released program, one after the other.
func (u *users) work(ctx context.Context, names []string) {
	var all sync.WaitGroup
	for b := range u.programs {
		all.Go(func() {
			for n := 0; rest(ctx, usersPause) == nil; n++ {
				// Who knows all members and starts anywhere need not care who is there.
				addrs := u.lab.Addrs()
				first := slices.Concat(addrs[n%len(addrs):], addrs[:n%len(addrs)])
				u.exchange(context.WithoutCancel(ctx), build(b), fmt.Sprintf("user-%s-%d", build(b), n), first, addrs)
			}
		})
	}
	all.Go(func() {
		for n := 0; ctx.Err() == nil && len(names) > 0; n++ {
			u.probe(context.WithoutCancel(ctx), names[n%len(names)], n)
		}
	})
	all.Wait()
}

// probe runs one workload of the released program, with its own clients and its own judge.
func (u *users) probe(ctx context.Context, name string, n int) {
	ctx, cancel := context.WithTimeout(ctx, probeTime+probeEnd)
	defer cancel()
	history := filepath.Join(u.folder, fmt.Sprintf("released-%d-%s.jsonl", n, name))
	//nolint:gosec // the program under test
	c := exec.CommandContext(ctx, u.programs[released], "chaos", "probe", "--addr", strings.Join(u.lab.Addrs(), ","),
		"--workload", name, "--time", probeTime.String(), "--clients", "4", "--rate", probeRate, "--seed", fmt.Sprint(n), "--out", history)
	var stdout, stderr bytes.Buffer
	c.Stdout, c.Stderr = &stdout, &stderr
	err := c.Run()
	v := &workload.Verdict{}
	if jerr := json.Unmarshal(stdout.Bytes(), v); jerr != nil {
		u.breakf("the released program cannot run %s: %v: %.300s", name, err, bytes.TrimSpace(stderr.Bytes()))
		return
	}
	if v.Word() == workload.Undecided {
		return // two seconds were not enough for its clients
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	u.ended++
	if all := u.verdicts[name]; all != nil {
		all.Add(v)
		return
	}
	u.verdicts[name] = v
}

// report adds what the users have met. Clients of the released program's workloads wait for
// two seconds only, so that what they gave up does not count as failed.
func (u *users) report(r *UpgradeResult) {
	r.Released += u.ended
	r.Requests += u.requests
	r.RequestsFailed += len(u.failed)
	for _, f := range u.failed {
		r.complainf("%s", f)
	}
	for _, name := range slices.Sorted(maps.Keys(u.verdicts)) {
		v := u.verdicts[name]
		v.Unknown = 0
		r.judged("released "+name, v)
	}
	for _, b := range u.broken {
		r.violatef("%s", b)
	}
}

// end looks whether everything that was acknowledged is there, and was shown to those who
// watch.
func (u *users) end(ctx context.Context, r *UpgradeResult) error {
	g, err := u.lab.Connect(ctx)
	if err != nil {
		return &brokenError{err}
	}
	defer func() { _ = g.Close() }() // a remote handle: nothing is lost with it
	content, err := lab.GridContent(ctx, g, usersSpace)
	if err != nil {
		return &brokenError{err}
	}
	for key, value := range u.wrote {
		if e, ok := content[usersSpace][key]; !ok || e.Kind != grid.Bytes || string(e.Value) != value {
			r.AcknowledgedLost++
			r.complainf("%s was acknowledged to a user and reads as %q", key, e.Value)
		}
	}
	var errs error
	for _, w := range u.watches {
		errs = errors.Join(errs, w.end(ctx, r))
	}
	return errs
}

// watch is a program that prints the changes of the users' space. It is started again where
// it was if it ends.
type watch struct {
	users *users
	build build
	stop  chan struct{} // closed when all has been seen, or time is up
	done  sync.WaitGroup

	mu     sync.Mutex
	seen   map[string]bool // since the last reset; false: before it
	twice  []string
	cursor string
	lost   int // how often it ended by itself
}

// follow keeps the program going until stop is closed.
func (w *watch) follow() {
	for n := 0; ; n++ {
		args := []string{w.users.programs[w.build], "watch", usersSpace, "-o", "json", "--addr", strings.Join(w.users.lab.Addrs(), ",")}
		if w.cursor == "" {
			args = append(args, "--snapshot")
		} else {
			args = append(args, "--from", w.cursor)
		}
		p, err := w.users.lab.Start(fmt.Sprintf("watch-%s", w.build), args...)
		if err != nil {
			w.users.breakf("watch: %v", err)
			return
		}
		for going := true; going; {
			select {
			case line, more := <-p.Lines():
				if going = more; more {
					w.told(line)
				}
			case <-w.stop:
				p.Kill()
				return
			}
		}
		w.mu.Lock()
		w.lost++
		w.mu.Unlock()
		select {
		case <-w.stop:
			return
		case <-time.After(usersPause):
		}
	}
}

// told notes an event. Every key is written once.
func (w *watch) told(line string) {
	var e struct {
		Op     string `json:"op"`
		Key    string `json:"key"`
		Cursor string `json:"cursor"`
	}
	if err := json.Unmarshal([]byte(line), &e); err != nil {
		w.users.breakf("the %s watch says %.100q", w.build, line)
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.cursor = e.Cursor
	switch e.Op {
	case "reset":
		for key := range w.seen {
			w.seen[key] = false
		}
	case "written", "snapshot":
		if w.seen[e.Key] {
			w.twice = append(w.twice, e.Key)
		}
		w.seen[e.Key] = true
	}
}

// end waits until the watch has shown everything, and stops it.
func (w *watch) end(ctx context.Context, r *UpgradeResult) error {
	missing := ""
	err := lab.Poll(ctx, seenTime, "wait for the watch", func(context.Context) error {
		w.mu.Lock()
		defer w.mu.Unlock()
		for key := range w.users.wrote {
			if _, ok := w.seen[key]; !ok {
				missing = key
				return fmt.Errorf("%s is missing", key)
			}
		}
		missing = ""
		return nil
	})
	close(w.stop)
	w.done.Wait()
	if missing != "" {
		r.violatef("a watch with the %s program was never shown %s, which was acknowledged", w.build, missing)
	}
	for _, key := range w.twice {
		r.violatef("a watch with the %s program was shown %s twice", w.build, key)
	}
	if missing != "" {
		return nil
	}
	return err
}
