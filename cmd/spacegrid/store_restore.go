package main

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/internal/folder"
	"github.com/spacegrid/spacegrid/internal/store"
)

// memberLogsDir is where a member keeps its logs from its first start on, beside its
// store.
const memberLogsDir = "raft"

func (a *app) storeRestoreCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "restore COPY DIR",
		Short: "Put a copy into the new data folder of a member that does not run",
		Long: `Put a copy into DIR, the data folder of a member that does not run, and check all of
it. A copy that is damaged is refused, and DIR is left without a store. DIR must have
neither a store nor logs: a member that has logs goes on with those. The copy itself
stays as it is.

All members of the cluster have to start from copies, or from empty data folders:
those that have logs are the cluster, and whoever joins them takes over what they
have. spacegrid store --help says what holds after such a start.`,
		Example: `  spacegrid store restore /backup/m1 data/m1 && spacegrid serve --name m1 --dir data/m1`,
		Args:    cobra.ExactArgs(2),
		RunE: func(c *cobra.Command, args []string) error {
			from, data := args[0], args[1]
			switch _, err := os.Stat(filepath.Join(data, memberLogsDir)); {
			case err == nil:
				return cli.Usagef("%s has the logs of a member, who would go on with them: name a new data folder, or move that one away", data)
			case !errors.Is(err, fs.ErrNotExist):
				return err
			}
			if _, err := os.Stat(from); err != nil {
				return err
			}
			if err := folder.MakePrivate(nil, data); err != nil {
				return err
			}
			v, err := store.Restore(c.Context(), from, filepath.Join(data, "store"), partitionsOfAccount)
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
			return a.showStore(r, false)
		},
	}
}
