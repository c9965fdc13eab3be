package main

import (
	"context"
	"errors"
	"time"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/grid"
)

// claimView is a claimed entry as JSON shows it.
type claimView struct {
	entryView
	Token    string `json:"token"`
	Attempts int    `json:"attempts"`
	Lease    string `json:"lease"`
}

func (a *app) claimCommand() *cobra.Command {
	var filter filterFlags
	var o grid.ClaimOptions
	c := &cobra.Command{
		Use:   "claim SPACE [KEY]",
		Short: "Reserve entries for a limited time and print them with their tokens",
		Long: `Reserve entries for a limited time and print them with their claim tokens. A claimed
entry is hidden. Use its token to acknowledge the entry, which removes it, or to release
it. If you do neither, the entry becomes visible again when the claim's lease expires.`,
		Example: `  spacegrid claim jobs --match '{"state":"new"}' --lease 5m --wait 1m
  spacegrid ack jobs job-17 3-1042`,
		Args: cobra.RangeArgs(1, 2),
		RunE: func(c *cobra.Command, args []string) error {
			if len(args) == 2 && filter.given() {
				return cli.Usagef("give a key, or a filter")
			}
			f, err := filter.parse()
			if err != nil {
				return err
			}
			return a.withPatience(c.Context(), o.Wait, func(ctx context.Context, g *grid.Grid) error {
				if len(args) == 2 {
					one, err := g.Claim(ctx, args[0], args[1], o)
					if err != nil {
						return absent(args[0], args[1], err)
					}
					return a.showClaims([]*grid.Claim{one})
				}
				claims, err := g.ClaimMatch(ctx, args[0], f, o)
				m := matches{g, args[0], &filter, o.Limit, o.AllowScan}
				if len(claims) == 0 {
					return m.none(ctx, err)
				}
				if err = errors.Join(err, a.showClaims(claims)); err == nil {
					a.noteMore(ctx, m, len(claims), nil)
				}
				return err
			})
		},
	}
	filter.register(c)
	c.Flags().DurationVar(&o.Lease, "lease", 0, "how long the claim lasts; 0 uses the space's default")
	c.Flags().DurationVar(&o.Wait, "wait", 0, "how long to wait for an entry")
	c.Flags().IntVar(&o.Limit, "limit", 1, "maximum number of entries")
	c.Flags().BoolVar(&o.AllowScan, "allow-scan", false, "allow an unlimited scan if no index applies")
	return c
}

// showClaims writes claims: one JSON object a line, or a table.
func (a *app) showClaims(claims []*grid.Claim) error {
	t := &cli.Table{Header: []string{"KEY", "TOKEN", "ATTEMPTS", "LEASE", "VALUE"}}
	for _, x := range claims {
		e, err := viewEntry(x.Entry)
		if err != nil {
			return err
		}
		v := claimView{entryView: e, Token: x.Token.String(), Attempts: x.Attempts, Lease: x.Lease.String()}
		if a.Flags.Output == cli.OutputJSON {
			if err := a.JSON(v); err != nil {
				return err
			}
			continue
		}
		t.Add(v.Key, v.Token, v.Attempts, v.Lease, string(v.Value))
	}
	if a.Flags.Output == cli.OutputJSON {
		return nil
	}
	return a.Show(nil, t)
}

// settleCommand is a command that the holder of a claim gives.
func (a *app) settleCommand(use, short string, do func(ctx context.Context, g *grid.Grid, space string, key []byte, t grid.Token) error) *cobra.Command {
	return &cobra.Command{
		Use:   use + " SPACE KEY TOKEN",
		Short: short,
		Args:  cobra.ExactArgs(3),
		RunE: func(c *cobra.Command, args []string) error {
			t, err := grid.ParseToken(args[2])
			if err != nil {
				return err
			}
			return a.WithGrid(c.Context(), func(ctx context.Context, g *grid.Grid) error {
				return do(ctx, g, args[0], []byte(args[1]), t)
			})
		},
	}
}

func (a *app) ackCommand() *cobra.Command {
	return a.settleCommand("ack", "Acknowledge a claimed entry, which removes it", func(ctx context.Context, g *grid.Grid, space string, key []byte, t grid.Token) error {
		return g.Ack(ctx, space, key, t)
	})
}

func (a *app) nackCommand() *cobra.Command {
	var o grid.NackOptions
	c := a.settleCommand("nack", "Release a claimed entry so that it can be claimed again", func(ctx context.Context, g *grid.Grid, space string, key []byte, t grid.Token) error {
		return g.Nack(ctx, space, key, t, o)
	})
	c.Flags().DurationVar(&o.Delay, "delay", 0, "keep the entry hidden for this long")
	c.Flags().BoolVar(&o.Uncounted, "uncounted", false, "do not count the claim as an attempt")
	return c
}

func (a *app) extendCommand() *cobra.Command {
	var lease time.Duration
	c := a.settleCommand("extend", "Renew the lease of a claim", func(ctx context.Context, g *grid.Grid, space string, key []byte, t grid.Token) error {
		return g.Extend(ctx, space, key, t, lease)
	})
	c.Flags().DurationVar(&lease, "lease", 0, "new lease, counted from now; 0 uses the space's default")
	return c
}
