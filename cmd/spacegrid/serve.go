package main

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/server/serve"
)

func (a *app) serveCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "serve",
		Short: "Run a member of a grid",
		Example: `  spacegrid serve --name m1 --dir data/m1 --expect 3 --port-base 7400 --join 127.0.0.1:7413,127.0.0.1:7423
  spacegrid serve --config /etc/spacegrid/spacegrid.yaml`,
		Args: cobra.NoArgs,
	}
	p := configurable(c)
	p.Out = a.Err
	c.RunE = func(c *cobra.Command, _ []string) error {
		err := p.Settings.Load()
		if err == nil {
			err = p.Settings.Explain(p.RunMember(c.Context()))
		}
		if err = asUsage(err); p.LogFailure(err) {
			return cli.Exit(cli.ExitCode(err))
		}
		return err
	}
	return c
}

// member gives a command the flags of serve, and returns what runs a member as they say until
// ctx ends. opened, if not nil, is called when the member is open and before its doors are.
func (a *app) member(c *cobra.Command) func(ctx context.Context, opened func(context.Context, *grid.Grid) error) error {
	p := serve.Process{Out: a.Err}
	p.Register(c)
	return func(ctx context.Context, opened func(context.Context, *grid.Grid) error) error {
		p.Opened = opened
		return asUsage(p.RunMember(ctx))
	}
}

// asUsage lets the program end as after any mistake in the command line, if package serve has found one.
func asUsage(err error) error {
	if _, ok := errors.AsType[serve.UsageError](err); ok {
		return cli.Usagef("%w", err)
	}
	return err
}
