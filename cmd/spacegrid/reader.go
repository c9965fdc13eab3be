package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/server/sinkkinds"
	"github.com/spacegrid/spacegrid/internal/status/overview"
)

func (a *app) readerCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "reader",
		Short: "Fill spaces from the tables of an existing database",
		Long: `A reader loads tables into spaces. Each table has an owner:

  database   the reader follows the table's changes, and the space refuses writes
  grid       the table is loaded once, and writes to the space are written behind
  shared     both write; at a conflict the database wins, and the application is told

With follow: true, a table that the grid owns also gets what others do to its rows.
With load: on-miss, a row is loaded when its key is first used.`,
		Example: `  spacegrid reader plan --from env:SHOP_DSN customers orders >shop.yaml
  spacegrid reader add shop --config @shop.yaml --wait
  spacegrid read customers 42`,
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error { return c.Help() },
	}
	c.AddCommand(a.readerPlanCommand(), a.readerAddCommand(), a.readerAlterCommand(), a.readerStatusCommand(), a.readerWaitCommand(), a.readerVerifyCommand(),
		a.readerRefreshCommand(), a.readerResumeCommand(), a.readerRemoveCommand())
	return c
}

func (a *app) readerPlanCommand() *cobra.Command {
	var from, owner string
	c := &cobra.Command{
		Use:   "plan --from env:NAME TABLE...",
		Short: "Print a reader's settings for tables of PostgreSQL",
		Long: `Plan reads the database's catalog, and prints settings with the keys and indexes of the
tables. Comments name the grants that the reader needs, the triggers and cascades that
change rows of the grid, and who checks each constraint. For the grid's tables it sets
constraints and wait, and follow if the server and the role allow that. With wait, a write
that only the database can check waits for its verdict. Plan changes nothing, and needs no
grid.`,
		Args: cobra.MinimumNArgs(1),
		RunE: func(c *cobra.Command, tables []string) error {
			if o := source.Owner(owner); o != source.OwnerDatabase && o != source.OwnerGrid && o != source.OwnerShared {
				return cli.Usagef("the owner is database, grid or shared, not %q", owner)
			}
			if !strings.HasPrefix(from, "env:") && !strings.HasPrefix(from, "file:") {
				return cli.Usagef("--from says where the connection string is: env:NAME or file:path")
			}
			ctx, cancel := context.WithTimeout(c.Context(), a.Flags.Timeout)
			defer cancel()
			plan, err := sinkkinds.PlanReader(ctx, from, tables, source.Owner(owner))
			if err == nil {
				_, err = io.WriteString(a.Out, plan)
			}
			return err
		},
	}
	c.Flags().StringVar(&from, "from", "", "where this command and the members find the connection string: env:NAME or file:path")
	c.Flags().StringVar(&owner, "owner", string(source.OwnerDatabase), "which side may change the rows: database, grid or shared")
	return c
}

func (a *app) readerAddCommand() *cobra.Command {
	var kind, config string
	var wait bool
	c := &cobra.Command{
		Use:   "add NAME --config @FILE",
		Short: "Add a reader and start loading its tables",
		Long: `Add first has a member check the database, the members' memory, and that the spaces are
empty or absent. If anything is wrong, it lists the problems and creates nothing. Adding a
reader again with the same settings changes nothing.`,
		Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			text, err := readReaderConfig(config)
			if err != nil {
				return err
			}
			err = a.WithGrid(c.Context(), func(ctx context.Context, g *grid.Grid) error {
				if knownReader(g, args[0]) == nil { // adding it again needs no database
					if err := a.showReaderNotes(ctx, g, args[0], kind, text); err != nil {
						return err
					}
				}
				return g.AddReader(ctx, args[0], kind, text)
			})
			if err != nil {
				return err
			}
			return a.afterReaderChange(c, args[0], "added", wait)
		},
	}
	c.Flags().StringVar(&kind, "kind", sinkkinds.Postgres, "the kind of database")
	c.Flags().StringVar(&config, "config", "", "the settings as YAML, or @FILE")
	c.Flags().BoolVar(&wait, "wait", false, "then wait as spacegrid reader wait does")
	return c
}

func readReaderConfig(flag string) (string, error) {
	text, err := readConfig(flag)
	if err != nil || text == "" {
		return "", cli.Usagef("--config takes the settings as YAML, or as @FILE: %w", cmp.Or(err, errors.New("spacegrid reader plan prints them")))
	}
	return text, nil
}

// knownReader returns nil if there is no reader of that name.
func knownReader(g *grid.Grid, name string) *cluster.Reader {
	known := engine.Router(g).State().Readers
	if at := slices.IndexFunc(known, func(r cluster.Reader) bool { return r.Name == name }); at >= 0 {
		return &known[at]
	}
	return nil
}

// showReaderNotes checks settings, and warns of what the database does to the rows by itself.
func (a *app) showReaderNotes(ctx context.Context, g *grid.Grid, name, kind, config string) error {
	a.warnOfEarlierReleases(ctx, g)
	notes, err := g.CheckReader(ctx, name, kind, config)
	for _, note := range notes {
		a.Notef("warning: %s", cli.Printable(note))
	}
	return err
}

// afterReaderChange waits for a reader, or says how to. done is what has been done to it.
func (a *app) afterReaderChange(c *cobra.Command, name, done string, wait bool) error {
	if wait {
		_, err := a.waitForReader(c, name)
		return err
	}
	a.Notef("reader %s is %s: spacegrid reader wait %[1]s shows its progress", name, done)
	return nil
}

func (a *app) readerWaitCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "wait NAME",
		Short: "Wait until a reader has loaded its tables and caught up",
		Long: `Wait returns when the spaces have everything that the database had committed before the
call. It shows the progress of a load, and why a reader is waiting. It has no time limit
unless --timeout is given.

For tables that the grid owns, run pump flush first. The entries then have the defaults, the
generated columns and what triggers have set, and rejected transactions have become jobs.
The exit status is 5 if entries are known to differ from their rows, or cannot be compared
because the database is away.`,
		Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error { return a.waitUntilEqual(c, args[0]) },
	}
}

// withReader runs fn, which may take as long as a load, and reports the reader's progress meanwhile.
// The command's timeout applies only if it was given.
func (a *app) withReader(c *cobra.Command, name string, fn func(context.Context, *grid.Grid) error) error {
	g, err := a.Dial(c.Context())
	if err != nil {
		return err
	}
	defer func() { _ = g.Close() }() // a remote handle: nothing is lost with it
	ctx := c.Context()
	if c.Flags().Changed("timeout") {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, a.Flags.Timeout)
		defer cancel()
	}
	done := make(chan error, 1)
	go func() { done <- fn(ctx, g) }()
	watch := loadWatch{a: a}
	defer watch.end()
	ticker := time.NewTicker(cli.ProgressEvery / 2)
	defer ticker.Stop()
	for {
		select {
		case err := <-done:
			if ctx.Err() != nil && watch.trouble != "" && errors.Is(err, grid.ErrUnavailable) { // the grid itself has answered
				watch.end()
				a.Notef("error: the time is up, and reader %s is still waiting: %s", name, cli.Printable(watch.trouble))
				return cli.Exit(cli.ExitUnavailable)
			}
			return err
		case <-ticker.C:
			if all, err := readersNamed(ctx, g, name); err == nil { // fn reports what is wrong
				watch.show(&all[0])
			}
		}
	}
}

// loadWatch reports a reader's load and its trouble on stderr.
type loadWatch struct {
	a       *app
	bar     *cli.Progress // nil while no load is shown
	rows    int64
	trouble string
}

func (w *loadWatch) show(s *grid.ReaderStatus) {
	if s.Trouble != w.trouble && s.Trouble != "" {
		w.end()
		w.a.Notef("reader %s is waiting: %s", s.Name, cli.Printable(s.Trouble))
	}
	if w.trouble = s.Trouble; s.State != overview.ReaderLoading {
		w.end()
		return
	}
	if w.bar == nil {
		w.bar = w.a.NewProgress(0, func() int64 { return w.rows })
	}
	w.rows, w.bar.Total = 0, 0
	for _, t := range s.Tables {
		if w.rows += t.Rows; t.Loaded || t.OnMiss || t.NewRowsOnly {
			w.bar.Total += t.Rows
		} else {
			w.bar.Total += max(t.Rows, t.Estimate)
		}
	}
	w.bar.At(int(w.rows))
}

func (w *loadWatch) end() {
	if w.bar != nil {
		w.bar.Clear()
	}
	w.bar = nil
}

// waitUntilEqual is waitForReader, except that known differences are a failure.
func (a *app) waitUntilEqual(c *cobra.Command, name string) error {
	equal, err := a.waitForReader(c, name)
	if err == nil && !equal {
		return cli.Exit(cli.ExitConflict)
	}
	return err
}

// waitForReader also reports whether no entries are known to differ from their rows.
func (a *app) waitForReader(c *cobra.Command, name string) (equal bool, err error) {
	var all []grid.ReaderStatus
	err = a.withReader(c, name, func(ctx context.Context, g *grid.Grid) (err error) {
		if err = g.WaitReader(ctx, name); err == nil {
			all, err = readersNamed(ctx, g, name)
		}
		return err
	})
	if err != nil {
		return false, err
	}
	if equal = len(all[0].Differences) == 0; equal {
		a.Notef("reader %s is up to date", name)
	} else {
		a.Notef("reader %s has caught up as far as it can, and entries differ from their rows or cannot be compared with them", name)
	}
	for _, line := range readerAdvice(&all[0]) {
		a.Notef("warning: %s", cli.Printable(line))
	}
	return equal, nil
}

func (a *app) readerVerifyCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "verify NAME",
		Short: "Compare a reader's tables with their spaces",
		Long: `Verify reads every row and every entry, while both sides stay in use. It counts rows without
an entry (missing), entries without a row (extra), and keys whose values differ, and names
the columns. Values are compared by the column's type. An absent field equals NULL.

A key that is written during the comparison may only be counted as changing. The exit status
is 5 if anything is missing, extra or different. It has no time limit unless --timeout is given.`,
		Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			var all []grid.ReaderComparison
			err := a.withReader(c, args[0], func(ctx context.Context, g *grid.Grid) (err error) {
				all, err = g.VerifyReader(ctx, args[0])
				return err
			})
			if err != nil {
				return err
			}
			t := &cli.Table{Header: []string{"TABLE", "SPACE", "COMPARED", "MISSING", "EXTRA", "DIFFERENT", "CHANGING"}}
			for _, x := range all {
				t.Add(x.Table, x.Space, x.Compared, x.Missing, x.Extra, x.Different, x.Changing)
			}
			if err := a.Show(all, t); err != nil {
				return err
			}
			for _, x := range all {
				if len(x.Skipped) > 0 {
					a.Notef("table %s: not compared, because the database computes them: the columns %q", cli.Printable(x.Table), x.Skipped)
				}
				if len(x.Examples) > 0 {
					where := fmt.Sprintf("at the keys %q", x.Examples)
					if len(x.Columns) > 0 {
						where += fmt.Sprintf("; values differ in the columns %q", x.Columns)
					}
					a.Notef("table %s and space %s differ, for example %s", cli.Printable(x.Table), x.Space, where)
					err = cli.Exit(cli.ExitConflict)
				}
			}
			return err
		},
	}
}

func (a *app) readerRemoveCommand() *cobra.Command {
	var force bool
	c := &cobra.Command{
		Use:   "remove NAME",
		Short: "Remove a reader; its spaces and tables keep their data",
		Long: `Remove stops a reader, writes what the tables of the grid still lack, and drops the reader's
replication slot and publication. The spaces keep their entries and become ordinary spaces.
Later writes never reach the tables, so stop the writers first. The tables that a running unit
declares refuse writes from the start of the removal.
If the database is away, the removal goes on by itself when it returns. It is refused
while the reader's sink has dead letters.

With --force the reader is forgotten in any case. Writes that the tables lack never reach them,
and the slot stays. Drop it yourself, because it keeps the database's log for ever.`,
		Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			err := a.WithGrid(c.Context(), func(ctx context.Context, g *grid.Grid) error {
				var lacking error
				if r := knownReader(g, args[0]); r != nil && r.Sink != 0 && force {
					lacking = g.CheckDelivered(ctx, r.Name)
				}
				err := a.unlessUndelivered(lacking, force, func() error { return g.RemoveReader(ctx, args[0], force) })
				return withForceHint(err)
			})
			if err == nil && force {
				a.Notef("warning: the database was not contacted: drop the reader's replication slot there, or it keeps the log for ever")
			}
			return err
		},
	}
	c.Flags().BoolVar(&force, "force", false, "do not wait for the database, and discard dead letters and other writes that the tables lack")
	return c
}
