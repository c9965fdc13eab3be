package main

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/internal/disk/folder"
	"github.com/spacegrid/spacegrid/internal/disk/store"
)

// memberLogsDir is where a member keeps its logs from its first start on, beside its
// store.
const memberLogsDir = "raft"

func (a *app) storeRestoreCommand() *cobra.Command {
	var member string
	c := &cobra.Command{
		Use:   "restore COPY DIR",
		Short: "Restore a backup or a copy into the new data directory of a stopped member",
		Long: `Restore a backup of the cluster (a file, or - for standard input) or a copy of one
member's store into DIR, the data directory of a stopped member, and verify it in full.
A damaged copy is rejected, and DIR is left without a store. DIR must contain neither a
store nor raft logs, because a member that has logs resumes from them. The copy is not
modified.

A backup has all partitions, so it can be restored for any number of members, under any
names. With --member, the member instead waits for all that the cluster had.

All members of the cluster must start from copies or from empty data directories. If any
still have logs, they define the cluster's state, and members that join adopt it. See
spacegrid store --help for the guarantees after a restore.`,
		Example: `  spacegrid store restore grid.backup data/m1 && spacegrid serve --name m1 --dir data/m1
  spacegrid store restore /backup/m1 data/m1 && spacegrid serve --name m1 --dir data/m1`,
		Args: cobra.ExactArgs(2),
		RunE: func(c *cobra.Command, args []string) error {
			from, data := args[0], args[1]
			switch _, err := os.Stat(filepath.Join(data, memberLogsDir)); {
			case err == nil:
				return cli.Usagef("%s contains raft logs, from which the member would resume: name a new data directory, or move this one away", data)
			case !errors.Is(err, fs.ErrNotExist):
				return err
			}
			if _, err := os.Stat(from); err != nil && from != "-" {
				return err
			}
			if member != "" && !isBackup(from) {
				return cli.Usagef("%s is a copy of one member's store, which names its member: leave out --member", from)
			}
			if err := folder.MakePrivate(nil, data); err != nil {
				return err
			}
			var v *store.Survey
			var err error
			if to := filepath.Join(data, "store"); isBackup(from) {
				v, err = a.restoreBackup(c.Context(), from, to, member)
			} else {
				v, err = store.Restore(c.Context(), from, to, partitionsOfAccount)
			}
			if err != nil {
				return a.damagedStore(from, err)
			}
			r, err := reportStore(from, v)
			if err != nil {
				return err
			}
			if v.Misplaced > 0 {
				a.noteMisplaced(v.Misplaced)
			}
			if r.Moment == "" {
				defer a.Notef("warning: this copy is not of one moment, so a cross-partition transaction may be incomplete; store snapshot --cluster avoids that")
			}
			return a.showStore(r, false)
		},
	}
	c.Flags().StringVar(&member, "member", "", "for a backup: the member's name in the cluster that it was taken from")
	return c
}
