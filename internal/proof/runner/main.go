// Command runner runs the suites of package suite. The Makefile builds it and calls it in the root of the repository,
// with its variables in the environment. docs/internals/suites.md describes them.
//
//	runner list                 the suites, for `make`
//	runner run [-n] NAME        one suite, for `make NAME`
//	runner long [-n] [-began T] parts of the long suites within a budget, for `make long`
//	runner affected [-n]        the tests that a change affects, for `make affected`
//	runner slow-tests FILE      writes the list of slow tests from the output of go test -json, for `make slow-tests`
//
// With -n it prints what it would do. Package plan takes the decisions of `make long`; this package has the
// processes, the clock and the files.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"runtime"
	"strings"
	"syscall"
	"time"

	"github.com/spacegrid/spacegrid/internal/proof/runner/slow"
	"github.com/spacegrid/spacegrid/internal/proof/runner/suite"
)

const (
	// stopGrace is how long a command gets between SIGTERM and SIGKILL, to remove its namespaces and files.
	stopGrace = 10 * time.Second
	// tickEvery is how often `make long` saves the time that it has spent, and plans again.
	tickEvery = 2 * time.Second

	exitFailed      = 1
	exitUsage       = 2
	exitInterrupted = 130
)

// errReported is a failure that the output has already explained.
var errReported = errors.New("see above")

// usageError is a mistake in a name or a variable.
type usageError struct{ error }

// runner is the table with the machine that it runs on.
type runner struct {
	root  string
	table []suite.Suite
	env   []string // NAME=VALUE; a later one replaces an earlier one
	out   io.Writer
	cores float64
	grace time.Duration
	tick  time.Duration
	// building holds a token while make runs, because two builds must not write one file.
	building chan struct{}
}

func main() {
	root, err := os.Getwd()
	if err != nil {
		fmt.Fprintln(os.Stderr, "runner:", err)
		os.Exit(exitFailed)
	}
	os.Exit(newRunner(root, suite.Table(), os.Environ(), os.Stdout).main(os.Args[1:]))
}

func newRunner(root string, table []suite.Suite, env []string, out io.Writer) *runner {
	return &runner{
		root: root, table: table, env: env, out: out,
		cores: float64(runtime.GOMAXPROCS(0)), grace: stopGrace, tick: tickEvery, building: make(chan struct{}, 1),
	}
}

// main returns the exit status.
func (r *runner) main(args []string) int {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	err := r.dispatch(ctx, args)
	switch {
	case err == nil:
		return 0
	case ctx.Err() != nil:
		return exitInterrupted
	case errors.Is(err, errReported):
		return exitFailed
	}
	fmt.Fprintln(os.Stderr, "runner:", err)
	if errors.As(err, &usageError{}) {
		return exitUsage
	}
	return exitFailed
}

func (r *runner) dispatch(ctx context.Context, args []string) error {
	usage := usageError{errors.New("give list, run NAME, long, affected or slow-tests FILE; `make` lists the tasks")}
	if len(args) == 0 {
		return usage
	}
	flags := flag.NewFlagSet("runner "+args[0], flag.ContinueOnError)
	dry := flags.Bool("n", false, "print what would run")
	began := flags.Int64("began", 0, "the Unix time from which the budget counts, if not now")
	if err := flags.Parse(args[1:]); err != nil {
		return usageError{err}
	}
	switch {
	case args[0] == "run" && flags.NArg() == 1:
		return r.runNamed(ctx, flags.Arg(0), *dry)
	case args[0] == "slow-tests" && flags.NArg() == 1:
		return writeSlowTests(flags.Arg(0))
	case flags.NArg() > 0:
		return usage
	case args[0] == "list":
		list(r.out)
		return nil
	case args[0] == "affected":
		return r.runAffected(ctx, *dry)
	case args[0] == "long" && *began == 0:
		return r.runLong(ctx, time.Now(), *dry)
	case args[0] == "long":
		return r.runLong(ctx, time.Unix(*began, 0), *dry)
	}
	return usage
}

func writeSlowTests(file string) error {
	list, err := slow.List(os.Stdin)
	if err != nil {
		return fmt.Errorf("%s is unchanged: %w", file, err)
	}
	return os.WriteFile(file, []byte(list), 0o644) //nolint:gosec // a path in the developer's clone
}

func (r *runner) getenv(name string) string { return lookUp(r.env, name) }

func lookUp(env []string, name string) string {
	value := ""
	for _, assignment := range env {
		if rest, ok := strings.CutPrefix(assignment, name+"="); ok {
			value = rest
		}
	}
	return value
}

// list prints the suites. The Makefile lists those that have a rule in it.
func list(out io.Writer) {
	for _, group := range suite.Groups() {
		fmt.Fprintf(out, "\n%s\n", group.Title)
		for _, s := range group.Suites {
			if !s.InMakefile {
				fmt.Fprintf(out, "  %-26s %-9s %7s  %s\n", s.Name, s.Kind, minutes(s.Usual), strings.ReplaceAll(s.About, "`", ""))
			}
		}
	}
}

func minutes(d time.Duration) string { return fmt.Sprintf("%.0f min", d.Minutes()) }
