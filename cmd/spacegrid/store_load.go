package main

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/internal/store"
)

func (a *app) storeLoadCommand() *cobra.Command {
	var replace bool
	var others []string
	c := &cobra.Command{
		Use:   "load DIR [SPACE...]",
		Short: "Write the entries of any store into a running grid",
		Long: `Write what a store holds into a grid that runs: all spaces, or those that are named.
DIR is a copy, or the data folder of a writer or a member that does not run; nothing in
it is changed. This is how entries come back that a spacegrid writer has kept, and how
a single space is taken out of a copy.

In a cluster with more members than copies of each partition no store has all of them.
Load the copies of all members at once: name the others behind --with. Of each partition
the copy counts that has come furthest; loaded one after the other, an older one would
bring back what had been removed since. If partitions are missing after all, the command
loads what is there, says how many are not, and ends with the status 1.
` + loadRules,
		Example: `  spacegrid store load data/archive
  spacegrid store load /backup/m1 orders --with /backup/m2 --with /backup/m3`,
		Args: cobra.MinimumNArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			return a.loadStores(c.Context(), append([]string{args[0]}, others...), args[1:], replace)
		},
	}
	c.Flags().StringArrayVar(&others, "with", nil, "the copy of another member of the same cluster (repeat for more)")
	registerReplace(c, &replace)
	return c
}

// loadRules says what holds whatever is loaded.
const loadRules = `
Spaces that the grid does not have are created as they were defined. Keys that the grid
has already stay as they are there, unless --replace says otherwise; so a load that was
interrupted can be run again. Entries keep their keys, what is left of their leases, and
the order in which they are taken, as far as they were in one partition. They get new
versions; claims are over, and their attempts are not counted on.

A new grid counts versions from 1. If you load into one, clients must discard the
versions, ETags and claim tokens of the old grid: they may match other values.`

func registerReplace(c *cobra.Command, replace *bool) {
	c.Flags().BoolVar(replace, "replace", false, "write over entries that the grid has under the same keys")
}

func (a *app) loadStores(ctx context.Context, dirs, names []string, replace bool) (err error) {
	var from storeOrigin
	defer func() { err = errors.Join(err, from.close()) }()
	for _, dir := range dirs {
		c, err := openCopy(storeIn(dir))
		if err != nil {
			return a.damagedStore(storeIn(dir), err)
		}
		from.copies = append(from.copies, c)
		if len(dirs) > 1 && c.owner != store.Member {
			return cli.Usagef("%s is no copy of a member: load it by itself, without --with", c.dir)
		}
		if first := from.copies[0]; c.of != first.of {
			return cli.Usagef("%s is of %s, %s of %s: --with is for copies of one cluster", first.dir, first.of, c.dir, c.of)
		}
	}
	err = a.load(ctx, &from, names, replace)
	if damaged, ok := errors.AsType[*copyError](err); ok {
		return a.damagedStore(damaged.dir, err)
	}
	return err
}
