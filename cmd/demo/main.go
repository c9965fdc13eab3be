// Command demo sells the seats of a venue on three member processes, kills one of them, and checks that no sale is
// lost or doubled.
//
// It is spacegrid demo without the ports, connectors and tools of that command, so it compiles in less than half the time.
// The members are further processes of this program (member.go).
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"

	"github.com/spacegrid/spacegrid/cmd/internal/ticketsale"
)

// The exit statuses are those of the spacegrid command.
const (
	exitOK = iota
	exitFailed
	exitUsage
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	var status int
	if len(os.Args) > 1 && os.Args[1] == memberCommand {
		status = runMember(ctx, os.Args[2:])
	} else {
		status = runSale(ctx, os.Args[1:], os.Stdout, os.Stderr)
	}
	stop()
	os.Exit(status)
}

// runSale runs the demo and returns the exit status.
func runSale(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	config := ticketsale.Config{MemberCommand: []string{memberCommand}, Progress: stderr}
	flags := flag.NewFlagSet("demo", flag.ContinueOnError)
	flags.SetOutput(stderr)
	config.Register(flags)
	switch err := flags.Parse(args); {
	case errors.Is(err, flag.ErrHelp):
		return exitOK
	case err != nil: // Parse has printed it
		return exitUsage
	case flags.NArg() > 0:
		return fail(stderr, exitUsage, fmt.Errorf("unexpected argument %q: the other demos are subcommands of spacegrid demo", flags.Arg(0)))
	}
	if err := config.Check(); err != nil {
		return fail(stderr, exitUsage, err)
	}

	report, err := ticketsale.Run(ctx, config)
	if err != nil {
		return fail(stderr, exitFailed, err)
	}

	if err := report.WriteText(stdout); err != nil {
		return fail(stderr, exitFailed, err)
	}
	report.WriteProblems(stderr)
	if !report.OK {
		return exitFailed
	}
	return exitOK
}

// fail prints an error and returns status.
func fail(stderr io.Writer, status int, err error) int {
	fmt.Fprintf(stderr, "error: %v\n", err)
	return status
}
