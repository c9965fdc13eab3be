package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/jobs"
)

func (a *app) deleteCommand() *cobra.Command {
	return &cobra.Command{
		Use:        "delete SPACE KEY...",
		SuggestFor: []string{"del", "rm", "remove"},
		Short:      "Delete entries by key",
		Long: `Delete entries by key, in a space of any mode, and print the keys that were deleted. An
entry may also be a structure, or a job that waits for its time. A job that is running
is refused.

Each key is deleted by itself, so one that fails does not keep the others. The exit status
is 3 if keys have no entry and nothing else has failed. To delete by a condition use take,
and for all entries space clear.`,
		Example: `  spacegrid delete seats A1 A2`,
		Args:    cobra.MinimumNArgs(2),
		RunE: func(c *cobra.Command, args []string) error {
			return a.WithGrid(c.Context(), func(ctx context.Context, g *grid.Grid) error {
				def, err := g.Describe(ctx, args[0])
				if err != nil {
					return err
				}
				deleted, failures := deleteKeys(ctx, g, &def, args[1:])
				failed := a.reportEach(c, failures)
				if len(deleted) == 0 {
					return failed
				}
				t := &cli.Table{Header: []string{"DELETED"}}
				for _, key := range deleted {
					t.Add(key)
				}
				return errors.Join(a.Show(map[string][]shownKey{"deleted": deleted}, t), failed)
			})
		},
	}
}

// reportEach reports errors, and returns an exit status for them. That of a missing key gives way to any other, because scripts
// take it to mean that the entry is gone.
func (a *app) reportEach(c *cobra.Command, failures []error) error {
	if len(failures) == 0 {
		return nil
	}
	status := cli.ExitNotFound
	for _, err := range failures {
		if a.Report(c, err); status == cli.ExitNotFound {
			status = cli.ExitCode(err)
		}
	}
	return cli.Exit(status)
}

// deleteKeys returns the keys whose deletion is committed, and an error for each of the others.
func deleteKeys(ctx context.Context, g *grid.Grid, def *space.Definition, keys []string) (deleted []shownKey, failures []error) {
	b := g.NewBatch()
	for _, key := range keys {
		b.Do(space.Op{Code: space.OpTake, Space: def.ID, Key: []byte(key)})
	}
	if err := g.Run(ctx, b); err != nil {
		return nil, []error{fmt.Errorf("some of the keys may have been deleted, and the command can be repeated: %w", err)}
	}
	if err := g.Sync(ctx); err != nil { // in an eventual space, the deletions are only local so far
		return nil, []error{fmt.Errorf("the deletions may not be committed, and the command can be repeated: %w", err)}
	}
	for i, key := range keys {
		_, err := b.Result(i)
		if (errors.Is(err, grid.ErrNotFound) || errors.Is(err, grid.ErrClaimed)) && jobs.MayHide(g, def) {
			err = cancelJob(ctx, g, def.Name, key)
		}
		if err != nil {
			failures = append(failures, keyError(def.Name, key, err))
			continue
		}
		deleted = append(deleted, shownKey(key))
	}
	return deleted, failures
}

// cancelJob removes an entry that is delayed, which a delete does not find.
func cancelJob(ctx context.Context, g *grid.Grid, name, key string) error {
	q, err := jobs.Open(ctx, g, name)
	if err != nil {
		return err
	}
	return q.Cancel(ctx, []byte(key))
}
