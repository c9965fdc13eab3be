package main

import (
	"context"
	"errors"
	"flag"
	"log/slog"
	"os"
	"strings"

	"github.com/spacegrid/spacegrid/cmd/internal/ticketsale"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/sys/pace"
)

// memberCommand is the first argument of a member's process.
const memberCommand = "member"

// runMember runs an embedded member with a data directory, and returns the exit status. Its flags are those that
// package lab gives to spacegrid serve.
func runMember(ctx context.Context, args []string) int {
	config := grid.Config{
		Logger:  slog.New(slog.NewTextHandler(os.Stderr, nil)),
		OnFatal: func(err error) { os.Exit(fail(os.Stderr, exitFailed, err)) },
	}
	flags := flag.NewFlagSet("demo "+memberCommand, flag.ContinueOnError)
	flags.StringVar(&config.Name, "name", "", "the member's name")
	flags.StringVar(&config.Dir, "dir", "", "data directory")
	flags.StringVar(&config.Listen, "listen", "", "address for members and clients")
	flags.StringVar(&config.Gossip, "gossip", "", "address for membership gossip")
	flags.IntVar(&config.Expect, "expect", 1, "number of members that form the cluster")
	flags.Func("join", "gossip addresses of the members, separated by commas", func(list string) error {
		config.Join = strings.Split(list, ",")
		return nil
	})
	for _, name := range []string{"resp", "http", "clock"} {
		flags.String(name, "", "ignored: this member has no client ports, and uses the system's clock")
	}
	if flags.Parse(args) != nil {
		return exitUsage
	}

	if err := serve(ctx, config); err != nil {
		return fail(os.Stderr, exitFailed, err)
	}
	return exitOK
}

// serve sells seats until ctx or the standard input ends.
func serve(ctx context.Context, config grid.Config) (err error) {
	ctx, cancel := ticketsale.UntilEOF(ctx, os.Stdin)
	defer cancel()

	pace.MonitorCPU() // background work, such as snapshots, then yields to the sale
	g, err := grid.Open(ctx, config)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, g.Close()) }()

	if err := ticketsale.Deploy(ctx, g, os.Stdout); err != nil {
		return err
	}
	<-ctx.Done()
	return nil
}
