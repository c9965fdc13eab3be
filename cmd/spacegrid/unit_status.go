package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/autoscale"
	"github.com/spacegrid/spacegrid/internal/admin/unitload"
	"github.com/spacegrid/spacegrid/internal/admin/unitstore"
	"github.com/spacegrid/spacegrid/internal/entry/jobstate"
	"github.com/spacegrid/spacegrid/internal/service/dispatch"
	"github.com/spacegrid/spacegrid/internal/status/overview"
)

// shownDecisions is how many decisions the table has. The JSON has all that are kept.
const shownDecisions = 10

// unitReport is the output of unit status. A part that does not exist is left out.
type unitReport struct {
	Unit        string                 `json:"unit"`
	Declaration *autoscale.Declaration `json:"declaration,omitempty"`
	Load        *unitLoad              `json:"load,omitempty"`
	NoSignal    string                 `json:"no_signal,omitempty"` // why there is no load
	Instances   []dispatch.Instance    `json:"instances"`
	Provisioner *autoscale.Status      `json:"provisioner,omitempty"`
	Functions   []dispatch.Function    `json:"functions,omitempty"`
	Queues      []overview.Queue       `json:"queues,omitempty"`
	Schedules   []jobstate.Schedule    `json:"schedules,omitempty"`
	// Waits counts the transactions that have waited for the database. Unguarded has the constraints for which none does.
	Waits     []overview.ReaderWait `json:"waits,omitempty"`
	Unguarded []string              `json:"unguarded,omitempty"`
}

type unitLoad struct {
	autoscale.Load
	*autoscale.Need // nil without a declaration
}

func (a *app) unitStatusCommand() *cobra.Command {
	return &cobra.Command{
		Use: "status UNIT", Short: "Show a unit's load, instances, functions, queues and schedules, and the last scaling decisions", Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			return a.WithGrid(c.Context(), func(ctx context.Context, g *grid.Grid) error {
				r, err := readUnitReport(ctx, g, args[0])
				if err != nil {
					return err
				}
				if a.addJobs(ctx, r); a.Flags.Output == cli.OutputJSON {
					return a.JSON(r)
				}
				return a.showUnit(r)
			})
		},
	}
}

func readUnitReport(ctx context.Context, g *grid.Grid, unit string) (*unitReport, error) {
	r := &unitReport{Unit: unit, Instances: []dispatch.Instance{}}
	if d, err := unitstore.Declaration(ctx, g, unit); err == nil {
		r.Declaration = &d
	} else if !unitstore.Absent(err) {
		return nil, err
	}
	if s, err := unitstore.Status(ctx, g, unit); err == nil {
		r.Provisioner = &s
	} else if !unitstore.Absent(err) {
		return nil, err
	}
	signal, err := unitload.Read(ctx, g, unit)
	switch {
	case err != nil && r.Declaration == nil:
		return nil, err
	case err != nil:
		r.NoSignal = err.Error()
		return r, nil //nolint:nilerr // the report has it
	case r.Declaration == nil && len(signal.Instances) == 0:
		return nil, &space.Error{
			Code: space.CodeNotFound, Detail: fmt.Sprintf("unit %q has no instance and no declaration", unit), Hint: "start it with: spacegrid unit run FILE",
		}
	}
	r.Load, r.Instances = &unitLoad{Load: signal.Load}, append(r.Instances, signal.Instances...)
	if r.Functions = signal.Functions; r.Declaration != nil {
		r.Load.Need = new(r.Declaration.Need(signal.Load, time.Now()))
	}
	return r, nil
}

func (a *app) showUnit(r *unitReport) error {
	line := func(label, format string, args ...any) {
		fmt.Fprintf(a.Out, "%-12s %s\n", label, cli.Printable(fmt.Sprintf(format, args...)))
	}
	if r.Declaration == nil {
		line("unit", "%s, without a declaration", r.Unit)
	} else {
		line("unit", "%s, %s", r.Unit, describeLimits(*r.Declaration))
	}
	if l := r.Load; l == nil {
		line("load", "no signal: %s", r.NoSignal)
	} else {
		line("load", "%.1f calls running, %.1f waiting; %.0f completed and %.0f rejected a second; cpu %.2f; %d jobs", l.Running, l.Waiting, l.Completed, l.Rejected, l.CPU, l.Jobs)
		if l.Need != nil {
			line("instances", "%d running, %d needed (%s)", l.Instances, l.Need.Need, l.Reason)
		}
		if l.MethodLimit != "" {
			line("methods", "%s: %s", l.MethodLimit, l.MethodAdvice)
		}
	}
	s := cmp.Or(r.Provisioner, &autoscale.Status{})
	switch {
	case r.Provisioner == nil:
		line("provisioner", "none")
	case s.Stopped:
		line("provisioner", "stopped at %s", s.At.Local().Format(time.DateTime))
	case s.Away(time.Now()):
		line("alarm", "%s: process %d on %s has been silent since %s", autoscale.AlarmAway, s.PID, s.Host, s.At.Local().Format(time.DateTime))
	default:
		line("provisioner", "process %d on %s, wants %d instances of version %s", s.PID, s.Host, s.Want, s.Version)
	}
	if u := s.Update; u.State != "" {
		line("update", "%s → %s %s: %s", u.From, cmp.Or(u.To, "?"), u.State, u.Detail)
		if u.Waits != "" {
			line("waiting for", "%s", u.Waits)
		}
	}
	if len(r.Unguarded) > 0 {
		line("alarm", "constraints-unchecked: no call waits for %s, which only the database checks", strings.Join(r.Unguarded, ", "))
	}
	for _, alarm := range s.Alarms {
		line("alarm", "%s: %s", alarm.Name, alarm.Says)
	}
	fmt.Fprintln(a.Out)
	err := a.Show(nil, instanceTable(r.Instances, s))
	for _, t := range []*cli.Table{functionTable(r.Functions), costTable(r.Functions), waitTable(r.Waits), lastErrorTable(r.Functions), queueTable(r.Queues), scheduleTable(r.Schedules), decisionTable(s)} {
		if err == nil && t.Len() > 0 {
			fmt.Fprintln(a.Out)
			err = a.Show(nil, t)
		}
	}
	return err
}

func decisionTable(s *autoscale.Status) *cli.Table {
	t := &cli.Table{Header: []string{"TIME", "DECISION", "REASON", "DETAIL"}}
	for _, d := range s.Decisions[max(len(s.Decisions)-shownDecisions, 0):] {
		t.Add(d.At.Local().Format(time.DateTime), d.Change(), d.Reason, d.Detail)
	}
	return t
}

// instanceTable lists the instances, and then the provisioner's processes that are not attached.
func instanceTable(instances []dispatch.Instance, s *autoscale.Status) *cli.Table {
	roles := map[bool]string{true: "worker", false: "member"}
	t := &cli.Table{Header: []string{"INSTANCE", "ROLE", "STATE", "VERSION", "RUNNING", "CALLS/S", "CPU", "VIEW AGE"}}
	for _, in := range instances {
		state, version := fmt.Sprint(in.State), cmp.Or(in.Revision, in.Version, "-")
		if in.Why != "" {
			state += ": " + in.Why
		}
		if in.Revision != "" && in.Version != "" {
			version += " (" + in.Version + ")"
		}
		t.Add(in.Name, roles[in.Worker], state, version, fmt.Sprintf("%.1f/%d", in.Running, in.Runs),
			fmt.Sprintf("%.0f", in.Completed), fmt.Sprintf("%.0f%%", 100*in.CPU), fmt.Sprintf("%.1fs", in.ViewAge))
	}
	for _, p := range s.Processes {
		if !s.Away(time.Now()) && !slices.ContainsFunc(instances, func(in dispatch.Instance) bool { return in.Name == p.Name }) {
			t.Add(p.Name, roles[!p.Member], strings.TrimSuffix(string(p.State)+": "+p.Why, ": "), p.Version, "-", "-", "-", "-")
		}
	}
	return t
}
