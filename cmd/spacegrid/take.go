package main

import (
	"context"
	"errors"
	"time"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
)

func (a *app) takeCommand() *cobra.Command {
	var filter filterFlags
	var condition conditionFlags
	var o grid.TakeOptions
	c := &cobra.Command{
		Use:   "take SPACE [KEY...]",
		Short: "Remove entries and print them",
		Example: `  spacegrid take jobs job-17
  spacegrid take jobs --match '{"state":"new"}' --wait 1m
  spacegrid take seats A1 --if "not sold"`,
		Args: cobra.MinimumNArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			keys := args[1:]
			switch {
			case len(keys) > 0 == filter.given():
				return cli.Usagef("give keys, or a template with --match, or a condition with --where")
			case condition.text != "" && (len(keys) == 0 || o.Wait != 0):
				return cli.Usagef("--if is for keys, without --wait")
			case o.Wait != 0 && len(keys) > 1:
				return cli.Usagef("--wait is for one key, or for --match and --where")
			}
			condition.args = filter.where.args
			f, err := filter.parse()
			if len(keys) > 0 {
				f, err = nil, nil
			}
			if err != nil {
				return err
			}
			if len(keys) > 0 && o.Wait == 0 {
				var failed error
				err := a.byKey(c.Context(), args[0], keys, func(b *grid.Batch, def *space.Definition, key []byte) int {
					op := space.Op{Code: space.OpTake, Space: def.ID, Key: key, Flags: space.FlagReturn}
					if failed = condition.require(&op, def); failed != nil {
						return b.Refuse(failed)
					}
					return b.Do(op)
				})
				if failed != nil {
					return failed
				}
				return err
			}
			return a.withPatience(c.Context(), o.Wait, func(ctx context.Context, g *grid.Grid) error {
				if len(keys) > 0 {
					e, err := g.Take(ctx, args[0], keys[0], o)
					if err != nil {
						return absent(args[0], keys[0], err)
					}
					return a.showEntries([]grid.Entry{e})
				}
				es, err := g.TakeMatch(ctx, args[0], f, o)
				m := matches{g, args[0], &filter, o.Limit, o.AllowScan}
				if len(es) == 0 {
					return m.none(ctx, err)
				}
				if err = errors.Join(err, a.showEntries(es)); err == nil {
					a.noteMore(ctx, m, len(es), nil)
				}
				return err
			})
		},
	}
	filter.register(c)
	condition.register(c, "if", "fail unless the entry meets this condition")
	c.Flags().IntVar(&o.Limit, "limit", 1, "maximum number of entries")
	c.Flags().DurationVar(&o.Wait, "wait", 0, "how long to wait for an entry")
	c.Flags().BoolVar(&o.AllowScan, "allow-scan", false, "allow an unlimited scan if no index applies")
	return c
}

// withPatience runs fn as WithGrid does, with so much more time.
func (a *app) withPatience(ctx context.Context, wait time.Duration, fn func(context.Context, *grid.Grid) error) error {
	if wait < 0 {
		return cli.Usagef("the wait is negative")
	}
	patient := *a
	patient.Flags.Timeout += wait
	return patient.WithGrid(ctx, fn)
}
