package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/entry/rejected"
	"github.com/spacegrid/spacegrid/internal/status/overview"
)

func (a *app) readerStatusCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "status [NAME]",
		Short: "Show each reader's progress and problems, or the tables of one reader",
		Long: `Status shows every reader, or one reader with its tables and who checks their constraints.
The states are:

  starting    no member runs it yet
  loading     it copies tables, or brings spaces up to date with altered ones
  following   it applies the database's changes
  loaded      the grid owns all its tables, so there is nothing to follow
  waiting     it has failed, and is retried
  removing    it releases the database

RETAINED is the log that the database keeps for the reader. DEAD counts the rows that cannot
be entries. Lines that start with ! give advice.`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			return a.WithGrid(c.Context(), func(ctx context.Context, g *grid.Grid) error {
				all, err := readersNamed(ctx, g, args...)
				if err != nil {
					return err
				}
				if a.Flags.Output == cli.OutputJSON {
					return a.JSON(append([]grid.ReaderStatus{}, all...))
				}
				if err := a.showReaders(all); err != nil || len(args) == 0 {
					return err
				}
				return a.showReaderTables(&all[0])
			})
		},
	}
}

// readersNamed returns the status of all readers, or of the one that is named.
func readersNamed(ctx context.Context, g *grid.Grid, name ...string) ([]grid.ReaderStatus, error) {
	all, err := g.Readers(ctx)
	if err != nil || len(name) == 0 {
		return all, err
	}
	if all = slices.DeleteFunc(all, func(s grid.ReaderStatus) bool { return s.Name != name[0] }); len(all) == 0 {
		return nil, &space.Error{Code: space.CodeNotFound, Detail: fmt.Sprintf("there is no reader %q", name[0]), Hint: "spacegrid reader status lists the readers"}
	}
	return all, nil
}

// showReaders writes a line for each reader, followed by the advice.
func (a *app) showReaders(all []grid.ReaderStatus) error {
	t := &cli.Table{Header: []string{"READER", "KIND", "STATE", "HOST", "LOADED", "LAG", "RETAINED", "CHANGES", "LOOKUPS", "DEAD"}}
	for i := range all {
		s := &all[i]
		loaded := 0
		for _, table := range s.Tables {
			if table.Loaded {
				loaded++
			}
		}
		t.Add(s.Name, s.Kind, s.State, cmp.Or(s.Host, "-"), fmt.Sprintf("%d/%d", loaded, len(s.Tables)), lagText(time.Duration(s.LagMillis)*time.Millisecond),
			sizeText(uint64(s.RetainedBytes)), s.Changes, s.Lookups, s.DeadLetters)
	}
	err := a.Show(nil, t)
	for i := range all {
		for _, line := range readerAdvice(&all[i]) {
			_, failed := fmt.Fprintf(a.Out, "! %s: %s\n", all[i].Name, cli.Printable(line))
			err = errors.Join(err, failed)
		}
	}
	return err
}

// showReadersAfterSinks adds the readers, if there are any, to the status of the pump.
func (a *app) showReadersAfterSinks(ctx context.Context, g *grid.Grid) error {
	if len(engine.Router(g).State().Readers) == 0 {
		return nil
	}
	all, err := g.Readers(ctx)
	if err == nil {
		_, err = fmt.Fprintln(a.Out)
	}
	if err != nil {
		return err
	}
	return a.showReaders(all)
}

func (a *app) showReaderTables(s *grid.ReaderStatus) error {
	t := &cli.Table{Header: []string{"TABLE", "SPACE", "OWNER", "LOAD"}}
	for _, table := range s.Tables {
		load := fmt.Sprintf("%d of about %d rows", table.Rows, table.Estimate)
		switch {
		case table.Loaded && table.OnMiss:
			load = "on-miss"
		case table.Loaded && table.NewRowsOnly:
			load = "new-rows"
		case table.Loaded:
			load = "complete"
		}
		t.Add(table.Table, table.Space, table.Owner, load)
	}
	if _, err := fmt.Fprintln(a.Out); err != nil {
		return err
	}
	if err := a.Show(nil, t); err != nil {
		return err
	}
	return a.showReaderConstraints(s)
}

// showReaderConstraints writes who checks each constraint, if any table has the setting.
func (a *app) showReaderConstraints(s *grid.ReaderStatus) error {
	if !slices.ContainsFunc(s.Tables, func(t overview.ReaderTable) bool { return len(t.Constraints) > 0 }) {
		return nil
	}
	t := &cli.Table{Header: []string{"TABLE", "CONSTRAINT", "KIND", "CHECKED BY", "REASON"}}
	for _, table := range s.Tables {
		for _, c := range table.Constraints {
			by := "database"
			switch {
			case c.Checked:
				by = "grid"
			case c.Waits:
				by = "database, writes wait"
			case c.Accepted:
				by = "database, accepted"
			}
			t.Add(table.Table, c.Name, c.Kind, by, cmp.Or(c.Reason, "-"))
		}
	}
	if _, err := fmt.Fprintln(a.Out); err != nil {
		return err
	}
	return a.Show(nil, t)
}

// readerAdvice returns what an operator should know of a reader.
func readerAdvice(s *grid.ReaderStatus) (lines []string) {
	if s.Trouble != "" {
		lines = append(lines, "it waits, and is retried: "+s.Trouble)
	}
	if s.LookupTrouble != "" {
		lines = append(lines, "keys that are not in memory are unavailable: "+s.LookupTrouble)
	}
	if s.Reloaded != "" {
		lines = append(lines, "its tables had to be loaded again: "+s.Reloaded)
	}
	if s.DeadLetters > 0 {
		lines = append(lines, fmt.Sprintf("rows that cannot be entries are left out (%d); list them with: spacegrid %s", s.DeadLetters, overview.DeadLettersCommand))
	}
	for _, t := range s.Tables {
		if t.Rejections > 0 {
			lines = append(lines, fmt.Sprintf("table %s has rejected acknowledged transactions (%d since %s became the host); the database lists them in spacegrid.rejected_write",
				t.Table, t.Rejections, s.Host))
		}
		if t.Rejected > 0 {
			lines = append(lines, fmt.Sprintf("rejected transactions of table %s wait for a function (%d); list them with: spacegrid query %s --allow-scan",
				t.Table, t.Rejected, rejected.Queue(t.Space).Name))
		}
	}
	lines = slices.Concat(lines, s.Differences, s.Warnings)
	for i := range lines {
		lines[i] = overview.OneLine(lines[i])
	}
	return lines
}
