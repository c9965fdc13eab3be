package bench

import (
	"bytes"
	"errors"
	"os"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/bench"
	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
)

func growthCommand(a *cli.App) *cobra.Command {
	var f flags
	var file string
	c := &cobra.Command{
		Use:   "growth",
		Short: "Measure what a write costs as entries, values, partitions, indexes and members grow",
		Args:  cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			start, err := startMembers()
			if err != nil {
				return err
			}
			var svg bytes.Buffer
			report, err := bench.Growth(c.Context(), bench.CompareConfig{Start: start, Workload: f.workload, Load: f.load, Runs: f.runs, Progress: progress(a)}, &svg)
			if err == nil && file != "" {
				err = os.WriteFile(file, svg.Bytes(), 0o644)
			}
			return errors.Join(showReport(a, &report), err)
		},
	}
	f.register(c)
	c.Flags().StringVar(&file, "plot", "", "file to draw the plots into, as SVG")
	return c
}
