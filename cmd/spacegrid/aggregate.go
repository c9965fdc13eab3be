package main

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/gateway/form"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/entry/declared"
)

func (a *app) aggregateCommand() *cobra.Command {
	var filter filterFlags
	var q form.Aggregate
	c := &cobra.Command{
		Use:   "aggregate SPACE [COLUMN...]",
		Short: "Count, sum and group entries on the members",
		Long: `Count, sum and group entries on the members that hold them. A column is count,
count(path), sum(path), min, max, avg, distinct, top(n, path) or bottom(n, path),
optionally followed by "as name". With no columns, the command counts entries.

The result includes all or nothing of each transaction. An unfiltered count, --local and
--archive are exceptions: they read each partition at its own moment. --consistent reads
all partitions at one exact moment.`,
		Example: `  spacegrid aggregate seats
  spacegrid aggregate seats --by section count "sum(price) as total" --order -total --where "not sold"`,
		Args: cobra.MinimumNArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			f, err := filter.parse()
			if err != nil {
				return err
			}
			q.Columns = args[1:]
			spec, parts, err := q.Parse()
			if err != nil {
				return err
			}
			return a.withSearch(c.Context(), func(ctx context.Context, g *grid.Grid) error {
				r, err := g.Aggregate(ctx, args[0], f, spec, parts...)
				if err != nil {
					return err
				}
				if r.MemoryOnly {
					defer a.noteMemoryOnly(g, args[0]) // below the rows
				}
				defer a.noteWarning(g.QueryWarning(ctx, args[0], f, declared.RankedPaths(&spec)...))
				return a.showRows(r)
			})
		},
	}
	filter.register(c)
	c.Flags().StringArrayVar(&q.GroupBy, "by", nil, "group by this field (repeatable)")
	c.Flags().StringVar(&q.Having, "having", "", "keep only rows whose columns meet this condition")
	c.Flags().StringArrayVar(&q.OrderBy, "order", nil, "sort rows by this column; -column sorts in descending order (repeatable)")
	c.Flags().IntVar(&q.Limit, "limit", 0, "maximum number of rows; 0 means no limit")
	c.Flags().BoolVar(&q.Local, "local", false, "read from the nearest replica, which may be stale")
	c.Flags().BoolVar(&q.Archive, "archive", false, "in a space with a memory limit, include entries evicted to disk")
	c.Flags().BoolVar(&q.Consistent, "consistent", false, "read all partitions at one moment")
	return c
}

// showRows writes rows: one JSON object a line, or a table.
func (a *app) showRows(r *grid.AggregateResult) error {
	t := &cli.Table{}
	for _, name := range append(append([]string{}, r.Groups...), r.Columns...) {
		t.Header = append(t.Header, cli.Quoted(strings.ToUpper(name)))
	}
	for i := range r.Rows {
		if a.Flags.Output == cli.OutputJSON {
			row, err := form.AppendRow(nil, r, i)
			if err == nil {
				err = a.JSON(json.RawMessage(row))
			}
			if err != nil {
				return err
			}
			continue
		}
		var cells []any
		for _, v := range append(append([]any{}, r.Rows[i].Groups...), r.Rows[i].Values...) {
			text, err := cell(v)
			if err != nil {
				return err
			}
			cells = append(cells, text)
		}
		t.Add(cells...)
	}
	if a.Flags.Output == cli.OutputJSON {
		return nil
	}
	return a.Show(nil, t)
}

// cell returns a value as people read it: text without quotes, nothing as a dash,
// of a ranking the keys.
func cell(v any) (string, error) {
	switch v := v.(type) {
	case nil:
		return "-", nil
	case string:
		return v, nil
	case []grid.Ranked:
		parts := make([]string, len(v))
		for i := range v {
			by, err := cell(v[i].By())
			if err != nil {
				return "", err
			}
			parts[i] = fmt.Sprintf("%s (%s)", v[i].Key, by)
		}
		return strings.Join(parts, ", "), nil
	}
	b, err := form.AppendValue(nil, v)
	return string(b), err
}

func (a *app) explainCommand() *cobra.Command {
	var filter filterFlags
	var limit int
	var scan bool
	c := &cobra.Command{
		Use:   "explain SPACE [TEMPLATE]",
		Short: "Show how a query would find its entries, and what it costs",
		Example: `  spacegrid explain seats '{"row":1}'
  spacegrid explain seats --where "price < 20"`,
		Args: cobra.RangeArgs(1, 2),
		RunE: func(c *cobra.Command, args []string) error {
			if len(args) == 2 {
				filter.match = args[1]
			}
			f, err := filter.parse()
			if err != nil {
				return err
			}
			return a.WithGrid(c.Context(), func(ctx context.Context, g *grid.Grid) error {
				e, err := g.Explain(ctx, args[0], f, limit, scan)
				if err != nil {
					return err
				}
				if a.Flags.Output == cli.OutputJSON {
					return a.JSON(form.ExplanationOf(&e))
				}
				return a.showExplanation(&e)
			})
		},
	}
	filter.registerWhere(c)
	c.Flags().IntVar(&limit, "limit", 0, "maximum number of entries per partition; 0 means 4096")
	c.Flags().BoolVar(&scan, "allow-scan", false, "allow an unlimited scan if no index applies")
	return c
}

// showExplanation writes a table of the ways, and behind it why they were taken.
func (a *app) showExplanation(e *grid.Explanation) error {
	t := &cli.Table{Header: []string{"WAY", "PARTITIONS", "EXPECTED", "EXAMINED", "MATCHED"}}
	for _, w := range e.Ways {
		way := "every entry"
		if w.Index != "" {
			way = "index " + w.Index
		}
		expected := fmt.Sprint(w.Estimated)
		if w.AtLeast {
			expected += "+"
		}
		t.Add(way, fmt.Sprintf("%d of %d", w.Partitions, e.Partitions), expected, w.Examined, w.Matched)
	}
	if err := a.Show(nil, t); err != nil {
		return err
	}
	// These texts contain the names of fields.
	for i := range e.Ways {
		w := &e.Ways[i]
		w.Conditions, w.Why = cli.Quoted(w.Conditions), cli.Quoted(w.Why)
	}
	for i := range e.Unused {
		e.Unused[i].Why = cli.Quoted(e.Unused[i].Why)
	}
	_, err := fmt.Fprintf(a.Out, "\n%s\n", e)
	return err
}
