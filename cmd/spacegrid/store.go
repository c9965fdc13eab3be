package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/network/access"
)

func (a *app) storeCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "store",
		Short: "Back up, verify and restore the members' stores",
		Long: `Every member keeps a store: the entries of its partitions and all definitions. A cluster
that starts without raft logs loads its data from the stores.

To back up a running cluster, write all of it at one moment to a file on this machine,
or to standard output:
  spacegrid store snapshot --cluster grid.backup
  spacegrid store snapshot - | gzip > grid.backup.gz

To restore, stop all members, move their data directories aside, restore the backup for
each, and start them:
  spacegrid store restore grid.backup data/m1
  gunzip < grid.backup.gz | spacegrid store restore - data/m2

The backup has every write that was acknowledged before it began, and all or nothing of
each transaction. Members refuse to form a cluster from different backups.

Without --cluster, one member copies its own store to a directory on its machine. That
is fast, because files are shared, but the copies of all members are needed:
  spacegrid store snapshot /backup/m1 --addr HOST1:7381
  spacegrid store restore /backup/m1 data/m1

Start those members under their old names. Each partition is then taken from its most
recent copy. Different partitions may be from different points in time, so a
cross-partition transaction that was in progress may be incomplete.

Only a backup with --cluster, from level 22, has claims and delays.
New versions and claim tokens are higher than all those before the restore, unless the
copies were made below level 7 (see spacegrid upgrade). A member started with an empty
data directory gets its partitions from the others, provided they have copies of all
partitions.

The store of a spacegrid writer cannot be restored this way: it holds the entries it
received, but not the grid's metadata. Load its entries into a running grid instead:
  spacegrid store load data/archive

A sink such as PostgreSQL may be ahead of the copies. It reports that, and spacegrid
pump resync resets it to the grid's contents.`,
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error { return c.Help() },
	}
	c.AddCommand(a.storeSnapshotCommand(), a.storeVerifyCommand(), a.storeRestoreCommand(), a.storeLoadCommand())
	return c
}

// storeIn returns the store of a data directory, whoever's it is, and any other folder as it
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
	var whole bool
	c := &cobra.Command{
		Use:   "snapshot DIR",
		Short: "Back up the whole cluster at one moment, or copy one member's store",
		Long: `With --cluster, write the whole cluster at one moment to a new file on this machine,
named in place of DIR. With -, write it to standard output. The backup also has the
definitions, sinks and users. Writers go on meanwhile, and --timeout applies only to
connecting.

Otherwise, make the member at --addr copy its store to DIR, a path on the member's
machine that must not exist. The member keeps serving. The copy contains every previously
acknowledged write that this member led or had received, and it appears atomically. On
the store's own file system it takes almost no space or time, because immutable files
are shared. Elsewhere the files are copied, which may need a longer --timeout.`,
		Example: `  spacegrid store snapshot --cluster grid.backup
  spacegrid store snapshot - | gzip > grid.backup.gz
  spacegrid store snapshot /backup/m1 --addr 127.0.0.1:7381`,
		Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			if whole || args[0] == "-" {
				if member != "" {
					return cli.Usagef("a backup of the cluster is not of one member: leave out --member")
				}
				return a.backUpCluster(c.Context(), args[0])
			}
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
				if !holdsData(g, id) {
					a.Notef("member %s holds no data, so this copy cannot restore any; --cluster backs up all of it", id)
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
	c.Flags().StringVar(&member, "member", "", "name of the member, if --addr is not its advertised address")
	c.Flags().BoolVar(&whole, "cluster", false, "back up the whole cluster at one moment, to a file on this machine")
	return c
}

// holdsData reports whether a member has a replica of some group.
func holdsData(g *grid.Grid, id grid.MemberID) bool {
	for _, group := range g.Router().State().Groups {
		if _, holds := group.Replica(id); holds {
			return true
		}
	}
	return false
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
	return "", cli.Usagef("no member advertises the address %s: name one with --member", a.Flags.Addrs[0])
}
