package main

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/admin/unitload"
	"github.com/spacegrid/spacegrid/internal/service/dispatch"
	"github.com/spacegrid/spacegrid/internal/status/overview"
)

// unitSummary is a row of unit list.
type unitSummary struct {
	Unit      string   `json:"unit"`
	Members   int      `json:"members"`
	Workers   int      `json:"workers"`
	Versions  []string `json:"versions"` // of the application
	Rate      float64  `json:"rate"`     // runs per second, of all functions
	ErrorRate float64  `json:"error_rate"`
}

func (a *app) unitListCommand() *cobra.Command {
	return &cobra.Command{
		Use: "list", Short: "List the running units with their instances, versions and rates", Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			return a.WithGrid(c.Context(), func(ctx context.Context, g *grid.Grid) error {
				signals, err := unitload.All(ctx, g)
				if err != nil {
					return err
				}
				all, t := []unitSummary{}, &cli.Table{Header: []string{"UNIT", "MEMBERS", "WORKERS", "VERSION", "RUNS/S", "ERRORS/S"}}
				for _, unit := range slices.Sorted(maps.Keys(signals)) {
					u := summarizeUnit(unit, signals[unit])
					all = append(all, u)
					t.Add(u.Unit, u.Members, u.Workers, strings.Join(u.Versions, ", "), fmt.Sprintf("%.1f", u.Rate), fmt.Sprintf("%.1f", u.ErrorRate))
				}
				return a.Show(all, t)
			})
		},
	}
}

func summarizeUnit(unit string, s unitload.Signal) unitSummary {
	u := unitSummary{Unit: unit, Members: s.Load.OnMembers, Workers: s.Load.Instances - s.Load.OnMembers, Versions: []string{}}
	for _, in := range s.Instances {
		if in.Version != "" && !slices.Contains(u.Versions, in.Version) {
			u.Versions = append(u.Versions, in.Version)
		}
	}
	for _, f := range s.Functions {
		u.Rate, u.ErrorRate = u.Rate+f.Rate, u.ErrorRate+f.ErrorRate
	}
	return u
}

// addJobs adds the unit's queues and schedules to a report. They are left out if the overview lacks them.
func (a *app) addJobs(ctx context.Context, r *unitReport) {
	v, err := a.jobsOverview(ctx)
	if err != nil {
		a.Notef("queues and schedules are not shown: %v", err)
		return
	}
	for _, q := range v.Queues {
		if slices.ContainsFunc(r.Instances, func(in dispatch.Instance) bool { return slices.Contains(in.JobSpaces, q.Name) }) {
			r.Queues = append(r.Queues, q)
		}
	}
	if at := slices.IndexFunc(v.Readers, func(x overview.Reader) bool { return x.Name == r.Unit }); at >= 0 {
		r.Waits, r.Unguarded = v.Readers[at].Waits, overview.UnguardedOf(&v.Readers[at])
	}
	for _, s := range v.Schedules {
		if s.Unit == r.Unit {
			r.Schedules = append(r.Schedules, s)
		}
	}
}

// waitTable says why calls have waited for the database. Reader status has the reason why the grid cannot check a constraint.
func waitTable(waits []overview.ReaderWait) *cli.Table {
	t := &cli.Table{Header: []string{"WAITED FOR THE DATABASE", "SPACE", "BECAUSE"}}
	for _, w := range waits {
		because := "only the database checks " + w.Constraint
		if w.Constraint == "" {
			because = "the call has asked to wait"
		}
		t.Add(w.Count, w.Space, because)
	}
	return t
}

func functionTable(functions []dispatch.Function) *cli.Table {
	t := &cli.Table{Header: []string{"KIND", "FUNCTION", "RUNS/S", "MEAN", "P99", "ERRORS/S", "RUNS", "REFUSED", "ERRORS", "UNDONE"}}
	for _, f := range functions {
		mean, slowest := "-", "-"
		if f.Rate > 0 {
			mean, slowest = fmt.Sprintf("%.2fms", f.Mean), fmt.Sprintf("%.2fms", f.P99)
		}
		t.Add(f.Kind, f.Name, fmt.Sprintf("%.1f", f.Rate), mean, slowest, fmt.Sprintf("%.1f", f.ErrorRate), f.Runs, f.Refused, f.Errors, f.Undone)
	}
	return t
}

// costTable has the means for a call of each function that has run a transaction.
func costTable(functions []dispatch.Function) *cli.Table {
	t := &cli.Table{Header: []string{"KIND", "FUNCTION", "CALLS", "TIME/CALL", "READS/CALL", "WRITES/CALL", "PARTITIONS/CALL", "CONFLICTS/CALL"}}
	for _, f := range functions {
		if c := f.PerCall; c != nil {
			t.Add(f.Kind, f.Name, f.Cost.Calls, fmt.Sprintf("%.3fms", c.Millis),
				fmt.Sprintf("%.1f", c.Reads), fmt.Sprintf("%.1f", c.Writes), fmt.Sprintf("%.1f", c.Partitions), fmt.Sprintf("%.3f", c.Conflicts))
		}
	}
	return t
}

func lastErrorTable(functions []dispatch.Function) *cli.Table {
	t := &cli.Table{Header: []string{"KIND", "FUNCTION", "TIME", "INSTANCE", "LAST ERROR"}}
	for _, f := range functions {
		if e := f.LastError; e != nil {
			text := e.Error
			if e.Request != "" {
				text += " [request " + e.Request + "]"
			}
			t.Add(f.Kind, f.Name, e.At.Local().Format(time.DateTime), e.Instance, text)
		}
	}
	return t
}
