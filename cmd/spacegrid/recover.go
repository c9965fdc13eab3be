package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/wire"
	"github.com/spacegrid/spacegrid/internal/status/overview"
	"github.com/spacegrid/spacegrid/internal/status/recovery"
)

// recoveryWait is how long recover waits for the cluster by default. Members load their whole stores.
const recoveryWait = 10 * time.Minute

func (a *app) recoverCommand() *cobra.Command {
	var accept bool
	var wait time.Duration
	c := &cobra.Command{
		Use:   "recover",
		Short: "Cold start a cluster whose majority has lost its data, from the remaining stores",
		Long: `Recover a cluster that can never elect a leader again, because a majority of some group
has lost its data directories. First start the missing members, empty and under their
old names. Then run this against a member that still has its data; in a secured grid,
on that member's machine with --admin DIR.

Without --accept-loss it shows what would be lost, and changes nothing. With it, the
members set their raft logs aside, restart in place and load the remaining stores.
Nothing is deleted.

The exit status is 5 if nothing was changed: without --accept-loss, while every group
has a majority, or while a member does not answer.`,
		Example: "  spacegrid recover\n  spacegrid recover --accept-loss --admin /data",
		Args:    cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			plan, err := a.askRecovery(c.Context(), accept)
			if refusal, ok := errors.AsType[*space.Error](err); ok && refusal.Code == space.CodeInvalid {
				a.Report(c, err)
				return cli.Exit(cli.ExitConflict)
			}
			if err != nil {
				return err
			}
			if err := a.showRecovery(plan); err != nil {
				return err
			}
			if !plan.Started {
				a.Notef("nothing was changed: repeat with --accept-loss to recover")
				return cli.Exit(cli.ExitConflict)
			}
			a.Notef("started: the members restart, and keep their old logs in DIR/raft.before-recovery-N")
			return a.awaitRecovery(c.Context(), wait)
		},
	}
	c.Flags().BoolVar(&accept, "accept-loss", false, "recover, and lose whatever has not reached the remaining stores")
	c.Flags().DurationVar(&wait, "wait", recoveryWait, "how long to wait until the cluster serves again; 0 does not wait")
	return c
}

// askRecovery sends the request to the first address that accepts a connection. It does not dial the grid,
// which needs a formed cluster.
func (a *app) askRecovery(ctx context.Context, accept bool) (*recovery.Plan, error) {
	ctx, cancel := context.WithTimeout(ctx, a.Flags.Timeout)
	defer cancel()
	conn, err := a.connectNamed(ctx)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	request, err := json.Marshal(recovery.Request{Do: recovery.Do, AcceptLoss: accept})
	if err != nil {
		return nil, err
	}
	b, err := cluster.NewRemote(conn).Operate(ctx, request)
	if errors.Is(err, grid.ErrUnavailable) { // a secured member without a quorum cannot verify a login
		return nil, fmt.Errorf("run this on the member's machine, with --admin DIR: %w", err)
	}
	if err != nil {
		return nil, err
	}
	plan := &recovery.Plan{}
	return plan, json.Unmarshal(b, plan)
}

func (a *app) connectNamed(ctx context.Context) (*wire.Conn, error) {
	dial, err := a.Dialer()
	if err != nil {
		return nil, err
	}
	for _, addr := range a.Flags.Addrs {
		var conn *wire.Conn
		if conn, err = wire.Connect(ctx, dial, addr, wire.PurposeRequests, 0); err == nil {
			return conn, nil
		}
	}
	return nil, errors.Join(grid.ErrUnavailable, err)
}

func (a *app) showRecovery(p *recovery.Plan) error {
	t := &cli.Table{Header: []string{"WHAT", "FOUND"}}
	t.Add("lost their data", strings.Join(p.Emptied, ", "))
	t.Add("stores to start from", strings.Join(p.Survivors, ", "))
	t.Add("partitions that start empty", fmt.Sprintf("%d of %d: %s", len(p.EmptyPartitions), p.Partitions, commaList(p.EmptyPartitions)))
	if err := a.Show(p, t); err != nil {
		return err
	}
	a.Notef("acknowledged writes that have not reached these stores are lost, and a cross-partition transaction may be incomplete")
	return nil
}

// awaitRecovery waits until all members are ready and all groups have a leader.
func (a *app) awaitRecovery(ctx context.Context, wait time.Duration) error {
	if wait <= 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	for cli.Sleep(ctx, formingEvery) {
		v := &overview.View{}
		if a.askNamed(ctx, "overview", v) == nil && v.Formed &&
			!slices.ContainsFunc(v.Members, func(m overview.Member) bool { return m.State != "ready" }) &&
			!slices.ContainsFunc(v.Groups, func(g overview.Group) bool { return g.Leader == "" }) {
			a.Notef("recovered: %d members are ready", len(v.Members))
			return nil
		}
	}
	return fmt.Errorf("the recovery goes on, and spacegrid doctor shows what it waits for: %w", ctx.Err())
}
