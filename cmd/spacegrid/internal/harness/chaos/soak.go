package chaos

import (
	"context"
	"errors"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/harness"
	"github.com/spacegrid/spacegrid/internal/proof/chaos"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/workload"
)

func soakCommand(a *cli.App) *cobra.Command {
	var f flags
	var what []string
	var limit, every time.Duration
	c := &cobra.Command{
		Use:   "soak",
		Short: "Run workloads in peace for long, and look whether anything grows",
		Long: `Run workloads side by side without faults, look at the members' goroutines, file
descriptors, resident memory and disks, and compare the second quarter of the
time with the last.`,
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error { return soak(c.Context(), a, &f, what, limit, every) },
	}
	f.register(c)
	c.Flags().StringSliceVar(&what, "workload", []string{"register", "bank", "queue", "watch"}, "what clients do, side by side; set keeps all it is given, and so grows")
	c.Flags().DurationVar(&limit, "time", time.Hour, "how long it lasts")
	c.Flags().DurationVar(&every, "every", 15*time.Second, "how often the members are looked at")
	return c
}

func soak(ctx context.Context, a *cli.App, f *flags, what []string, limit, every time.Duration) error {
	s := chaos.SoakConfig{Time: limit, Every: every}
	var err error
	if s.Run, err = f.model(a); err != nil {
		return err
	}
	if s.Workloads, err = workloads(what, workload.Portable()); err != nil {
		return err
	}
	if s.Run.Folder, err = f.folder(); err != nil {
		return err
	}
	s.Told = func(l chaos.Look) {
		a.Notef("%7.0f s  %s  %5d goroutines  %4d files  %6.1f MiB resident  %7.1f MiB on disk",
			l.At.Seconds(), l.Member, l.Goroutines, l.Files, float64(l.Resident)/(1<<20), float64(l.Disk)/(1<<20))
	}
	return harness.InLab(ctx, a, func(ctx context.Context, _ lab.Rights) error {
		r, err := chaos.Soak(ctx, s)
		if r == nil {
			if ctx.Err() != nil && f.out == "" {
				err = errors.Join(err, os.RemoveAll(s.Run.Folder))
			}
			return err
		}
		for _, failure := range r.Failures {
			a.Notef("violation: %s", failure)
		}
		if err := errors.Join(err, a.JSON(r)); err != nil {
			return err
		}
		if !r.Passed {
			a.Notef("histories and logs are in %s", s.Run.Folder)
			return cli.Exit(cli.ExitError)
		}
		if f.out == "" {
			return os.RemoveAll(s.Run.Folder)
		}
		return nil
	})
}
