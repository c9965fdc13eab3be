package labtest

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
)

// startTime bounds the start of members and a first connection, on a loaded machine too.
const startTime = 3 * time.Minute

// resizePoll is how often AwaitResized checks.
const resizePoll = 100 * time.Millisecond

// Must ends the test at an error.
func Must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// Await polls done until it returns nil. It ends the test if that takes longer than limit.
func Await(t testing.TB, limit time.Duration, what string, done func(context.Context) error) {
	t.Helper()
	Must(t, lab.Poll(t.Context(), limit, what, done))
}

// AwaitWithin returns Await with a fixed limit.
func AwaitWithin(limit time.Duration) func(testing.TB, string, func(context.Context) error) {
	return func(t testing.TB, what string, done func(context.Context) error) {
		t.Helper()
		Await(t, limit, what, done)
	}
}

// StartReady starts the members that do not run, and waits until all are ready and every group has a
// leader. It ends the test at once if a member exits.
func StartReady(t testing.TB, l *lab.Lab) {
	t.Helper()
	Must(t, l.StartAll())
	Await(t, startTime, "the members are ready", func(ctx context.Context) error {
		Must(t, l.Died())
		return l.Ready(ctx)
	})
}

// StartWhole is StartReady, and then waits until all replicas vote.
func StartWhole(t testing.TB, l *lab.Lab) {
	t.Helper()
	StartReady(t, l)
	Await(t, startTime, "all replicas vote", l.Whole)
}

// Resize starts a [lab.Resizer] if the lab is resizable. Keep the load and the faults going until resizing returns
// false. Its first call lets no further cycle begin, and it ends the test if a cycle has failed.
func Resize(t testing.TB, l *lab.Lab) (resizing func() bool) {
	if !l.Resizable() {
		return func() bool { return false }
	}
	r := l.Resize(t.Context())
	t.Cleanup(r.Close)
	return func() bool {
		t.Helper()
		if !r.Finish() {
			return true
		}
		cycles, err := r.Wait()
		Must(t, err)
		t.Logf("cycles of growing and shrinking: %d", cycles)
		return false
	}
}

// AwaitResized blocks until resizing, a result of [Resize], returns false.
func AwaitResized(resizing func() bool) {
	for resizing() {
		time.Sleep(resizePoll)
	}
}

// Dial retries connect, such as [lab.Lab.Connect], until it returns a handle, which is closed with the test.
func Dial(t testing.TB, connect func(context.Context) (*grid.Grid, error)) (g *grid.Grid) {
	t.Helper()
	Await(t, startTime, "connect", func(ctx context.Context) (err error) {
		g, err = connect(ctx)
		return err
	})
	t.Cleanup(func() { _ = g.Close() }) // the members may be gone
	return g
}

// Run is Output for a program and its arguments.
func Run(ctx context.Context, program string, args ...string) ([]byte, error) {
	return Output(exec.CommandContext(ctx, program, args...)) //nolint:gosec // the program under test
}

// Output runs a command to its end, and returns its standard output, also after a failure. The error
// includes what the command has printed.
func Output(cmd *exec.Cmd) ([]byte, error) {
	out, err := cmd.Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		err = fmt.Errorf("%.200s: %w: %s%.2000s", strings.Join(cmd.Args[1:], " "), err, exit.Stderr, out)
	}
	return out, err
}
