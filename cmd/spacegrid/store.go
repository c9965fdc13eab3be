package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/access"
)

func (a *app) storeCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "store",
		Short: "Copy stores, check copies, and bring back what they hold",
		Long: `Every member keeps a store: the entries of its partitions, with all definitions. A
cluster that starts without logs starts from the stores.

To save a cluster, copy the store of every member, one after the other, while they
run; then take the copies to another machine:
  spacegrid store snapshot /backup/m1 --addr HOST1:7381
  spacegrid store snapshot /backup/m2 --addr HOST2:7381

To go back to it, stop all members, move their data folders away, restore a copy for
each, and start them under their old names:
  spacegrid store restore /backup/m1 data/m1

What holds then: every partition is as it was at one moment, in the copy that has come
furthest with it. That is after the first copy was begun, so everything acknowledged
before is there, if the copies of all members are. Partitions need not be of the same
moment: of a transaction over several of them that was under way, a part may be
missing. To have all of one moment, let nobody write meanwhile. Claims are over.
New versions and claim tokens are higher than all before the restore, unless the copies
were made below level 7 (see spacegrid upgrade). A member that is started with an empty
data folder takes its partitions from the others, as long as these have copies of all
partitions.

The store of a spacegrid writer is no such copy: it has the entries that it was fed
with, and not what a grid needs to know of itself, so that it is refused. Its entries
go into a grid that runs:
  spacegrid store load data/archive

A sink such as PostgreSQL may have gone further than the copies; it says so, and
spacegrid pump resync brings it back to what the grid has.`,
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error { return c.Help() },
	}
	c.AddCommand(a.storeSnapshotCommand(), a.storeVerifyCommand(), a.storeRestoreCommand(), a.storeLoadCommand())
	return c
}

// storeIn returns the store of a data folder, whoever's it is, and any other folder as it
// is: that should be a store or a copy.
func storeIn(dir string) string {
	in := filepath.Join(dir, writerStoreDir)
	if info, err := os.Stat(in); err == nil && info.IsDir() {
		return in
	}
	return dir
}

func (a *app) storeSnapshotCommand() *cobra.Command {
	var member string
	c := &cobra.Command{
		Use:   "snapshot DIR",
		Short: "Have a running member copy its store to a new folder on its machine",
		Long: `Have the member at --addr copy its store to DIR, a path on the member's machine that
must not exist. The member goes on meanwhile. The copy has everything that had been
acknowledged before, as far as this member leads or had heard of it; it appears whole
or not at all. On the file system of the store it takes next to no room and time,
because files that do not change are shared; elsewhere they are copied, for which
--timeout may have to be longer.`,
		Example: `  spacegrid store snapshot /backup/m1 --addr 127.0.0.1:7381`,
		Args:    cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			dir, err := filepath.Abs(args[0])
			if err != nil {
				return err
			}
			return a.WithGrid(c.Context(), func(ctx context.Context, g *grid.Grid) error {
				id, err := a.memberAsked(ctx, g, member)
				if err != nil {
					return err
				}
				if err := g.CopyStore(ctx, id, dir); err != nil {
					return err
				}
				t := &cli.Table{Header: []string{"MEMBER", "COPY"}}
				t.Add(id, dir)
				return a.Show(struct {
					Member grid.MemberID `json:"member"`
					Dir    string        `json:"dir"`
				}{id, dir}, t)
			})
		},
	}
	c.Flags().StringVar(&member, "member", "", "name of the member, if its address is not one that it tells others")
	return c
}

// memberAsked returns the member of that name, or the one at the address that the
// flags name.
func (a *app) memberAsked(ctx context.Context, g *grid.Grid, name string) (grid.MemberID, error) {
	if name == "" && a.Flags.Addrs[0] == access.ThisMember {
		answer, err := a.Administer(ctx, access.Request{Verb: access.CertStatus})
		if err != nil {
			return "", err
		}
		name = answer.Cert.Name
	}
	members := g.Members()
	for i := range members {
		if m := &members[i]; name == string(m.ID) || name == "" && (m.Peer == a.Flags.Addrs[0] || len(members) == 1) {
			return m.ID, nil
		}
	}
	if name != "" {
		return "", fmt.Errorf("%w: no member is named %s: spacegrid members lists them", grid.ErrNotFound, name)
	}
	return "", cli.Usagef("no member calls %s its address: name one with --member", a.Flags.Addrs[0])
}
