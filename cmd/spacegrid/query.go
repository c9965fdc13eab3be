package main

import (
	"context"
	"math"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/grid"
)

func (a *app) queryCommand() *cobra.Command {
	var o grid.QueryOptions
	var filter filterFlags
	c := &cobra.Command{
		Use:   "query SPACE [TEMPLATE]",
		Short: "Print the entries that match",
		Long: `Print the entries that match a template, a condition or both.

With --order they are sorted by a field, and those without it are left out. If there
are more than --limit, the cursor for --after is printed on standard error.

` + conditionHelp,
		Example: `  spacegrid query seats '{"row":1}' --limit 10
  spacegrid query seats --where "price < 20 and section = 'A'"
  spacegrid query seats --order -price --limit 20`,
		Args: cobra.RangeArgs(1, 2),
		RunE: func(c *cobra.Command, args []string) error {
			if len(args) == 2 {
				filter.match = args[1]
			}
			f, err := filter.parse()
			if err != nil {
				return err
			}
			read := readFirst
			if o.Limit > 0 && (o.OrderBy != "" || c.Flags().Changed("after")) {
				read = readPages
			}
			return a.withSearch(c.Context(), func(ctx context.Context, g *grid.Grid) error {
				page, more, err := read(ctx, g, args[0], f, o)
				if err != nil {
					return err
				}
				if err := a.showEntries(page.Values); err != nil {
					return err
				}
				switch {
				case page.Next != "":
					a.Notef("for the next page, add: --after=%s", page.Next)
				case more:
					a.Notef("more entries match: --limit is %d, and 0 prints all", o.Limit)
				}
				if def, err := g.Describe(ctx, args[0]); err == nil && (def.Archives() && !o.Archive || def.Source.OnMiss) {
					a.noteMemoryOnly(g, args[0])
				}
				a.noteWarning(g.QueryWarning(ctx, args[0], f, o.OrderBy))
				if len(page.Values) == 0 && !o.Local {
					if hint := (matches{g, args[0], &filter, o.Limit, o.AllowScan}).misspelt(ctx); hint != "" {
						a.Notef("%s", cli.Printable(hint))
					} else if o.OrderBy != "" && o.After == "" {
						a.Notef("no match has the field of --order %s", cli.Printable(o.OrderBy))
					}
				}
				return nil
			})
		},
	}
	filter.registerWhere(c)
	c.Flags().IntVar(&o.Limit, "limit", 100, "maximum number of entries; 0 means no limit")
	c.Flags().StringVar(&o.OrderBy, "order", "", "sort by this field; -field sorts in descending order")
	c.Flags().StringVar(&o.After, "after", "", `continue at the cursor of the previous page; "" is the first page`)
	c.Flags().BoolVar(&o.AllowScan, "allow-scan", false, "allow an unlimited scan if no index applies")
	c.Flags().BoolVar(&o.Local, "local", false, "read from the nearest replica, which may be stale")
	c.Flags().BoolVar(&o.Archive, "archive", false, "in a space with a memory limit, also search entries evicted to disk")
	c.Flags().BoolVar(&o.Consistent, "consistent", false, "read all partitions at one moment")
	return c
}

// readFirst reads the entries up to the limit, without a cursor.
func readFirst(ctx context.Context, g *grid.Grid, name string, f grid.Filter, o grid.QueryOptions) (page grid.Page[grid.Entry], more bool, err error) {
	limit := o.Limit
	if limit > 0 && limit < math.MaxInt {
		o.Limit++ // one more tells whether there are more
	}
	for e, err := range g.Query(ctx, name, f, o) {
		if more = limit > 0 && len(page.Values) == limit; more {
			break
		}
		if err != nil {
			return page, false, err
		}
		page.Values = append(page.Values, e)
	}
	return page, more, nil
}

// readPages joins pages up to the limit, which is positive. A consistent query gets only one, because the
// next would be of another moment.
func readPages(ctx context.Context, g *grid.Grid, name string, f grid.Filter, o grid.QueryOptions) (all grid.Page[grid.Entry], more bool, err error) {
	for {
		page, err := g.QueryPage(ctx, name, f, o)
		all.Values, all.Next = append(all.Values, page.Values...), page.Next
		if o.Limit, o.After = o.Limit-len(page.Values), page.Next; err != nil || o.Limit == 0 || o.After == "" || o.Consistent {
			return all, all.Next != "", err
		}
	}
}
