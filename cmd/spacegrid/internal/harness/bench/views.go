package bench

import (
	"errors"
	"os"
	"runtime/pprof"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/bench"
	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
)

func viewsCommand(a *cli.App) *cobra.Command {
	var f flags
	var rows []string
	var profile string
	c := &cobra.Command{
		Use:   "views",
		Short: "Measure views and eventual spaces, beside ReadLocal, a Go map and partitioned writes",
		Example: `  spacegrid bench views
  spacegrid bench views --only worker --keys 100000
  spacegrid bench views --only commit --duration 30s --cpu-profile commit.prof`,
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			start, err := startMembers()
			if err != nil {
				return err
			}
			if profile != "" {
				file, err := os.Create(profile)
				if err != nil {
					return err
				}
				defer file.Close()
				if err := pprof.StartCPUProfile(file); err != nil {
					return err
				}
				defer pprof.StopCPUProfile()
			}
			report, err := bench.Views(c.Context(), bench.CompareConfig{Parts: rows, Start: start, Workload: f.workload, Load: f.load, Runs: f.runs, Progress: progress(a)})
			return errors.Join(showReport(a, &report), err)
		},
	}
	f.register(c)
	p := c.Flags()
	p.Lookup("keys").Usage = "number of entries (default 100000, and 1000000 for worker)"
	p.Lookup("rate").Usage = "background writes per second (default 10000 for read, and 50000 for visible)"
	p.StringSliceVar(&rows, "only", nil, "rows to measure: some of read, write, commit, visible, worker (default all)")
	p.StringVar(&profile, "cpu-profile", "", "file for a CPU profile of this process, which includes the members except in the row worker")
	return c
}
