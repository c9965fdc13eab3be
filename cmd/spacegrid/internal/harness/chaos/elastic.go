package chaos

import (
	"cmp"
	"os"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/harness"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/elastic"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/workload"
	"github.com/spacegrid/spacegrid/internal/server/serve"
)

func elasticCommand(a *cli.App) *cobra.Command {
	var f flags
	e := elastic.Config{Told: a.Notef, Bytes: 16 << 20, Member: []string{"chaos", "trapped"}}
	c := &cobra.Command{
		Use:   "elastic SCENE",
		Short: "Let members come, go and die under load",
		Long: `Start member processes, let clients work, and play a scene:

  grow        from 3 members to 5, 4 and 3, and a cold start of those
  loss        one of four dies for good; when its replicas are being rebuilt, a second one
  strikes     a leader is killed at each step of a partition's move
  restarts    one of three restarts ten times, and nothing may be copied
  released    clients of an older program work while partitions move
  throughput  writes with 3 to 6 members, each with a fifth of a processor (Linux)

It ends with one line of JSON.`,
		Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) (err error) {
			switch e.Scene = args[0]; {
			case !slices.Contains(elastic.Scenes(), e.Scene):
				return cli.Usagef("there is no scene %q: choose from %v", e.Scene, elastic.Scenes())
			case e.Rate < 1 || e.Rounds < 1:
				return cli.Usagef("--rate and --rounds are 1 or more")
			case e.Baseline < time.Second:
				return cli.Usagef("--baseline is 1s or more")
			case e.Scene == "released":
				if e.From, err = harness.Program("from", e.From); err != nil {
					return err
				}
			}
			if e.Folder, err = f.folder(); err != nil {
				return err
			}
			r, err := elastic.Run(c.Context(), e)
			switch {
			case err != nil:
				return err
			case r.Outcome != workload.Passed:
				a.Notef("histories, logs and folders are in %s", e.Folder)
				err = cli.Exit(cli.ExitError)
			case f.out == "":
				err = os.RemoveAll(e.Folder)
			}
			return cmp.Or(a.JSON(r), err)
		},
	}
	p := c.Flags()
	p.StringVar(&f.out, "out", "", "empty folder for members and histories (default: a new one, removed if the run passes)")
	p.Var((*cli.ByteSize)(&e.Bytes), "bytes", "what lies in the grid")
	p.Var((*cli.ByteSize)(&e.CopyRate), "copy-rate", "what a member receives of copies in a second; 0 leaves the grid's own")
	p.Float64Var(&e.Rate, "rate", 100, "operations a second of all workloads, and as many on a fixed schedule")
	p.IntVar(&e.Rounds, "rounds", 3, "how often each strike hits")
	p.DurationVar(&e.Quiet, "quiet", 0, "how long nothing may happen at the end")
	p.DurationVar(&e.Baseline, "baseline", 30*time.Second, "how long grow measures the latency without a change; about as long as a step takes")
	p.StringVar(&e.From, "from", "", "the older program")
	return c
}

// trappedCommand runs a member for elasticCommand.
func trappedCommand(a *cli.App) *cobra.Command {
	trap := &elastic.Trap{Log: a.Err}
	p := serve.Process{Out: trap}
	c := &cobra.Command{
		Use: "trapped", Short: "Run a member that stands still at a step of a move", Hidden: true, Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error { return p.RunMember(c.Context()) },
	}
	p.Register(c)
	c.Flags().StringVar(&trap.File, "trap", "", "file that names the step")
	return c
}
