package bench

import (
	"errors"
	"os"
	"runtime/pprof"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/bench"
	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
)

func servicesCommand(a *cli.App) *cobra.Command {
	var f flags
	var rows []string
	var profile string
	c := &cobra.Command{
		Use:   "services",
		Short: "Measure services, routes and scatters, beside a method, bare net/http and Aggregate",
		Example: `  spacegrid bench services
  spacegrid bench services --only scatter --runs 5`,
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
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
			report, err := bench.Services(c.Context(), bench.CompareConfig{Parts: rows, Workload: f.workload, Load: f.load, Runs: f.runs, Progress: progress(a)})
			return errors.Join(showReport(a, &report), err)
		},
	}
	f.register(c)
	p := c.Flags()
	p.Lookup("keys").Usage = "number of entries (default 100000, and 1000000 for scatter)"
	p.StringSliceVar(&rows, "only", nil, "rows to measure: some of service, route, scatter, start (default all)")
	p.StringVar(&profile, "cpu-profile", "", "file for a CPU profile of this process, which includes the members and the worker")
	return c
}
