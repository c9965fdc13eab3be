package chaos

import (
	"context"
	"errors"
	"os"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/harness"
	"github.com/spacegrid/spacegrid/internal/proof/chaos"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/workload"
)

func upgradeCommand(a *cli.App) *cobra.Command {
	var f flags
	var what []string
	u := chaos.UpgradeConfig{Told: a.Notef}
	c := &cobra.Command{
		Use:   "upgrade --from BINARY",
		Short: "Upgrade a cluster from an older program under load, member by member, and back",
		Long: `Start members of an older program and let clients of both programs work. Then give
one member after the other this program, wait each time until it is level with the
others and until members of both lead, and kill one in the middle of its change. Go
back the same way, and forward again, and finish the upgrade.

It ends with one line of JSON. No request of a client that repeats it may have
failed, nothing acknowledged be lost, nothing be handed out twice; the replicas have
to be equal, and no folder set aside.`,
		Example: `  spacegrid chaos upgrade --from /usr/local/bin/spacegrid-0.1
  spacegrid chaos upgrade --from old/spacegrid --orders 20 --seed 7`,
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if u.Orders < 0 || u.Orders > 1000 {
				return cli.Usagef("--orders %d: 0 to 1000", u.Orders)
			}
			if f.groups == 1 {
				return cli.Usagef("--groups 1: members of both programs have to lead, which takes two groups or more")
			}
			if u.From == "" {
				return cli.Usagef("say which program the members begin with: --from BINARY")
			}
			var err error
			if u.From, err = harness.Program("from", u.From); err != nil {
				return err
			}
			if u.Workloads, err = workloads(what, workload.Portable()); err != nil {
				return err
			}
			return upgrade(c.Context(), a, &f, u)
		},
	}
	f.register(c)
	f.under, f.clients, f.rate = chaos.DefaultUpgradeUnder, chaos.DefaultUpgradeClients, chaos.DefaultUpgradeRate
	for name, usage := range map[string]string{
		"under":   "how long the load lasts after each change of a member",
		"clients": "clients of each workload",
		"rate":    "operations a second, of all workloads together",
	} {
		own := c.Flags().Lookup(name)
		own.DefValue, own.Usage = own.Value.String(), usage
	}
	c.Flags().StringVar(&u.From, "from", "", "the older program")
	c.Flags().IntVar(&u.Orders, "orders", 0, "instead of all forward, back and forward again: so many orders that are drawn, each on a cluster of its own")
	c.Flags().StringSliceVar(&what, "workload", nil, "what clients do, side by side (default: all but atomicity and phantoms, which releases cannot serve)")
	return c
}

func upgrade(ctx context.Context, a *cli.App, f *flags, u chaos.UpgradeConfig) error {
	var err error
	if u.Run, err = f.model(a); err != nil {
		return err
	}
	if u.Run.Folder, err = f.folder(); err != nil {
		return err
	}
	return harness.InLab(ctx, a, func(ctx context.Context, _ lab.Rights) error {
		r, err := chaos.Upgrade(ctx, u)
		if err != nil {
			if f.out == "" {
				err = errors.Join(err, os.RemoveAll(u.Run.Folder))
			}
			return err
		}
		if err := a.JSON(r); err != nil {
			return err
		}
		if r.Outcome != chaos.Passed {
			a.Notef("histories, logs and folders are in %s", u.Run.Folder)
			return cli.Exit(cli.ExitError)
		}
		if f.out == "" {
			return os.RemoveAll(u.Run.Folder)
		}
		return nil
	})
}
