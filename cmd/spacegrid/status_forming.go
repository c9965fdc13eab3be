package main

import (
	"context"
	"errors"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/status/overview"
)

// withCluster is WithGrid that says what a cluster that has not formed waits for. Scripts run
// status to wait for one, so it gives up only with the timeout, and then shows who is there.
func (a *app) withCluster(ctx context.Context, fn func(context.Context, *grid.Grid) error) error {
	ctx, cancel := context.WithTimeout(ctx, a.Flags.Timeout)
	defer cancel()
	said := ""
	g, unformed, err := a.dialForming(ctx, func(v *overview.View) bool {
		if v.Waiting != said {
			said = v.Waiting
			a.Notef("waiting for the cluster to form: %s", cli.Printable(said))
		}
		return true
	})
	switch {
	case unformed != nil:
		return errors.Join(a.showUnformed(unformed), cli.Exit(cli.ExitUnavailable))
	case err != nil:
		return err
	}
	defer func() { _ = g.Close() }() // a remote handle: nothing is lost with it
	return fn(ctx, g)
}

func (a *app) showUnformed(v *overview.View) error {
	var all []told[statusView]
	t := &cli.Table{Header: []string{"MEMBER", "ADDRESS", "VERSION", "STATE"}}
	for _, m := range v.Members {
		said := told[statusView]{Member: m.Name, Error: m.Error}
		if m.Error == "" {
			said.Answer = statusView{Member: m.Name, Waiting: v.Waiting}
		}
		all = append(all, said)
		t.Add(m.Name, m.Peer, m.Version, m.State)
	}
	v.LogInBy(a.Flags.Login())
	defer writeAlarms(a.Err, v)
	return a.Show(all, t)
}
