package main

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/transfer"
	"github.com/spacegrid/spacegrid/internal/disk/store"
)

func (a *app) storeLoadCommand() *cobra.Command {
	var replace bool
	var others []string
	c := &cobra.Command{
		Use:   "load DIR [SPACE...]",
		Short: "Load the entries of any store into a running grid",
		Long: `Load all spaces, or the named ones, from a store into a running grid. DIR is a copy, or
the data directory of a stopped writer or member; it is not modified. Use this to
recover entries from a spacegrid writer, or to restore a single space from a copy.
DIR may also be a backup of the cluster, or - for one on standard input; it is first
unpacked into the temporary directory.

If a cluster has more members than replicas per partition, no single store has every
partition. Load the copies of all members in one command, naming the others with --with.
The most recent copy of each partition is used. If you loaded them one by one, an older
copy could bring back deleted entries. If partitions are still missing, the command
loads what is there, reports how many are missing, and exits with status 1.
` + loadRules,
		Example: `  spacegrid store load data/archive
  spacegrid store load /backup/m1 orders --with /backup/m2 --with /backup/m3`,
		Args: cobra.MinimumNArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			if isBackup(args[0]) {
				if len(others) > 0 {
					return cli.Usagef("a backup of the cluster has all partitions: leave out --with")
				}
				return a.withUnpacked(c.Context(), args[0], func(dir string, _ *store.Survey) error {
					return a.loadStores(c.Context(), []string{dir}, args[1:], replace)
				})
			}
			return a.loadStores(c.Context(), append([]string{args[0]}, others...), args[1:], replace)
		},
	}
	c.Flags().StringArrayVar(&others, "with", nil, "copy from another member of the same cluster (repeatable)")
	registerReplace(c, &replace)
	return c
}

// loadRules says what holds whatever is loaded.
const loadRules = `
Missing spaces are created with their original definitions. Existing keys are left
unchanged unless you pass --replace, so you can rerun an interrupted load. Entries keep
their keys, their remaining leases and, if they were in the same partition, the order in
which they are taken. They get new versions. Claims and attempt counts are dropped.
In an eventual space, a key that is created while the load runs may be overwritten.

A new grid counts versions from 1. If you load into one, clients must discard the
versions, ETags and claim tokens of the old grid: they may match other values.`

func registerReplace(c *cobra.Command, replace *bool) {
	c.Flags().BoolVar(replace, "replace", false, "overwrite existing entries that have the same keys")
}

func (a *app) loadStores(ctx context.Context, dirs, names []string, replace bool) error {
	stores := make([]string, len(dirs))
	for i, dir := range dirs {
		stores[i] = storeIn(dir)
	}
	err := transfer.LoadStores(ctx, a.App, stores, transfer.LoadOptions{Spaces: names, Replace: replace})
	if damaged, ok := errors.AsType[*transfer.CopyError](err); ok {
		return a.damagedStore(damaged.Dir, err)
	}
	return err
}
