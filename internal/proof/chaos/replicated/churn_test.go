//go:build proof

package replicated

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/cert"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
)

const (
	// workerCommand makes the test program a worker.
	workerCommand = "worker"
	// sleeper is the name of the worker that is frozen, and of its space.
	sleeper = "sleeper"
	// A worker makes syncedSteps steps and syncs. It then makes as many again, which only Close syncs.
	syncedSteps = 20
	syncedLine  = "synced"
)

// Worker processes come and go, a third of them by SIGKILL, and every synced write counts once. A
// worker that is frozen while all its entries are deleted brings none of them back.
func (s *stage) churn(t *testing.T) {
	s.create(t, "churn", space.Eventual)
	s.create(t, sleeper, space.Eventual)
	must(t, os.WriteFile(filepath.Join(s.authority(), "..", "token"), []byte(s.workerToken), 0o600))
	program := value(os.Executable())(t)
	start := func(name string) (*lab.Process, error) {
		p, err := s.lab.Start(name, slices.Concat([]string{program, workerCommand, name, s.authority()}, s.lab.Addrs())...)
		if err != nil {
			return nil, err
		}
		err = p.AwaitLine(t.Context(), syncedLine)
		return p, err
	}

	frozen := value(start(sleeper))(t)
	entries := value(grid.OpenEventual[entry](within(t), s.dial(t).Grid, sleeper))(t)
	must(t, frozen.Signal(syscall.SIGSTOP))
	await(t, "delete what the frozen worker holds", func(ctx context.Context) error {
		left := s.scan(t, sleeper)
		for key := range left {
			value(entries.Delete(ctx, key))(t)
		}
		return errors.Join(entries.Sync(ctx), differ(left, nil))
	})

	workers, killed := size(9, 200), func(i int) bool { return i%3 == 0 }
	var wg sync.WaitGroup
	const atOnce = 5
	for first := range atOnce {
		wg.Go(func() {
			for i := first; i < workers && !t.Failed(); i += atOnce {
				p, err := start("worker" + strconv.Itoa(i))
				if err == nil && killed(i) {
					time.Sleep(time.Duration(i%syncedSteps) * time.Millisecond)
					p.Kill()
				} else if err == nil {
					err = finish(t.Context(), p)
				}
				if err != nil {
					t.Error(err)
				}
			}
		})
	}
	wg.Wait()
	must(t, frozen.Signal(syscall.SIGCONT))
	must(t, finish(t.Context(), frozen))
	s.awaitCommitted(t)
	if err := differ(s.scan(t, sleeper), nil); err != nil {
		t.Errorf("deleted entries have returned: %v", err)
	}

	// What is left of a killed worker's writes is a prefix. Its last push may lack the addition.
	all, pushes, kills := s.scan(t, "churn"), 0, 0
	for i := range workers {
		got, least := all["worker"+strconv.Itoa(i)].IDs, 2*syncedSteps
		if killed(i) {
			least = syncedSteps
			kills++
		}
		pushes += len(got)
		if len(got) < least || len(got) > 2*syncedSteps || !slices.Equal(got, steps()[:len(got)]) {
			t.Errorf("worker %d, killed %t, has left %v", i, killed(i), got)
		}
	}
	if total := all["total"].N; total > pushes || total < max(pushes-kills, (2*workers-kills)*syncedSteps) {
		t.Errorf("the shared counter is %d after %d steps, with %d workers killed", total, pushes, kills)
	}
	figure(t, "workers", workers)
	figure(t, "workers_killed", kills)
}

// finish tells a worker to close its handle, and waits for it.
func finish(ctx context.Context, p *lab.Process) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	if err := p.Dismiss(); err != nil {
		return err
	}
	_, err := p.Output(ctx)
	return err
}

func steps() (all []string) {
	for i := range 2 * syncedSteps {
		all = append(all, strconv.Itoa(i))
	}
	return all
}

// runWorker is a worker process. args are its name, the directory of the certificate authority, and
// the members' addresses. It ends when its work is done and its standard input is closed.
func runWorker(ctx context.Context, args []string) error {
	name, authority := args[0], args[1]
	token, err := os.ReadFile(filepath.Join(authority, "..", "token"))
	if err != nil {
		return err
	}
	g, err := grid.DialWith(ctx, grid.Login{Token: string(token), CAFile: filepath.Join(authority, cert.AuthorityFile)}.Dial, args[2:]...)
	if err != nil {
		return err
	}
	work := pushAndAdd
	if name == sleeper {
		work = updateUntilDeleted
	}
	if err = work(ctx, g, name); err == nil {
		_, err = io.Copy(io.Discard, os.Stdin)
	}
	return errors.Join(err, g.Close())
}

// pushAndAdd pushes each step onto the worker's own list, and counts it in a shared entry.
func pushAndAdd(ctx context.Context, g *grid.Grid, name string) error {
	entries, err := grid.OpenEventual[entry](ctx, g, "churn")
	if err != nil {
		return err
	}
	for i, step := range steps() {
		if i == syncedSteps {
			if err := syncAndTell(ctx, g); err != nil {
				return err
			}
		}
		if err := errors.Join(entries.Change(ctx, name, grid.Push("ids", step), grid.OrCreate()), entries.Change(ctx, "total", grid.Add("n", 1), grid.OrCreate())); err != nil {
			return err
		}
		time.Sleep(time.Millisecond)
	}
	return nil
}

// updateUntilDeleted writes entries, and overwrites them for as long as it sees any. So it is frozen
// with pending writes, and makes more from its outdated view when it is thawed.
func updateUntilDeleted(ctx context.Context, g *grid.Grid, name string) error {
	entries, err := grid.OpenEventual[entry](ctx, g, name)
	if err != nil {
		return err
	}
	for _, key := range steps() {
		if err := entries.Write(ctx, entry{ID: key}); err != nil {
			return err
		}
	}
	if err := syncAndTell(ctx, g); err != nil {
		return err
	}
	for seen := true; seen; {
		seen = false
		for _, key := range steps() {
			err := entries.Update(ctx, key, func(e *entry) error { e.N++; return nil })
			if err != nil && !errors.Is(err, grid.ErrNotFound) {
				return err
			}
			seen = seen || err == nil
			time.Sleep(100 * time.Microsecond)
		}
	}
	return nil
}

func syncAndTell(ctx context.Context, g *grid.Grid) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	if err := g.Sync(ctx); err != nil {
		return err
	}
	_, err := fmt.Fprintln(os.Stdout, syncedLine)
	return err
}
