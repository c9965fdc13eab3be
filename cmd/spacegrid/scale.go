package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/admin/manage"
	"github.com/spacegrid/spacegrid/internal/status/scale"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

// scaleEvery is how often a command that waits looks at the cluster.
const scaleEvery = 250 * time.Millisecond

func (a *app) scaleCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "scale",
		Short: "Monitor and control the rebalancing of groups and partitions",
		Example: `  spacegrid scale plan
  spacegrid scale to 3 --wait
  spacegrid scale wait 10m
  spacegrid scale set --lost-after 30m --copy-rate 200MiB`,
	}
	c.AddCommand(
		a.scaleView("status", "Show the groups, what each member holds, what another would add, and the copies in progress", a.showScale),
		a.scaleView("plan", "Show the planned rebalancing steps", a.showPlan),
		a.scaleSetCommand(),
		a.scaleToCommand(),
		a.scaleWaitCommand(),
		&cobra.Command{
			Use: "move PARTITION GROUP", Short: "Start moving a partition to another group", Args: cobra.ExactArgs(2),
			RunE: func(c *cobra.Command, args []string) error {
				group, err := strconv.Atoi(args[1])
				if err != nil {
					return cli.Usagef("%q is not a group number", args[1])
				}
				return a.manage(c, func(ctx context.Context, g *grid.Grid) error { return manage.Move(ctx, g, args[0], group) })
			},
		},
		&cobra.Command{
			Use: "cancel PARTITION", Short: "Cancel the move of a partition", Args: cobra.ExactArgs(1),
			RunE: func(c *cobra.Command, args []string) error {
				return a.manage(c, func(ctx context.Context, g *grid.Grid) error { return manage.Cancel(ctx, g, args[0]) })
			},
		},
	)
	return c
}

func (a *app) scaleWaitCommand() *cobra.Command {
	var safe bool
	c := &cobra.Command{
		Use: "wait DURATION", Short: "Wait until no member is away and no rebalancing is running or planned", Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			limit, err := time.ParseDuration(args[0])
			if err != nil || limit <= 0 {
				return cli.Usagef("%q is not a duration: write 90s or 10m", args[0])
			}
			return a.manage(c, func(_ context.Context, g *grid.Grid) error {
				return a.awaitScale(c.Context(), g, limit, func(s *scale.Status) bool {
					if !safe {
						return s.Settled
					}
					s.Notes = append(s.Notes, stopBlockers(s.Members...)...)
					return s.Safe
				})
			})
		},
	}
	c.Flags().BoolVar(&safe, "safe", false, "wait only until any one member may be stopped")
	return c
}

// manage is WithGrid for a command that ends with the status of a conflict if the cluster refuses.
func (a *app) manage(c *cobra.Command, do func(context.Context, *grid.Grid) error) error {
	err := a.WithGrid(c.Context(), do)
	if manage.Refused(err) {
		a.Report(c, err)
		return cli.Exit(cli.ExitConflict)
	}
	return err
}

func (a *app) scaleView(use, short string, show func(*scale.Status) error) *cobra.Command {
	return &cobra.Command{
		Use: use, Short: short, Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			return a.WithGrid(c.Context(), func(ctx context.Context, g *grid.Grid) error {
				s, err := manage.Status(ctx, g)
				if err == nil {
					err = show(s)
				}
				if err == nil && a.Flags.Output != cli.OutputJSON {
					a.noteAll(s.Notes)
				}
				return err
			})
		},
	}
}

func (a *app) noteAll(lines []string) {
	for _, line := range lines {
		a.Notef("%s", cli.Printable(line))
	}
}

func (a *app) showScale(s *scale.Status) error {
	t := &cli.Table{Header: []string{"GROUP", "LEADER", "VOTERS", "PARTITIONS", "SIZE", "COMMANDS/S"}}
	for _, g := range s.Groups {
		t.Add(g.Group, cmp.Or(g.Leader, "-"), commaList(g.Voters), g.Partitions, humanize.IBytes(uint64(g.Bytes)), int(g.Commands))
	}
	if err := a.Show(s, t); err != nil || a.Flags.Output == cli.OutputJSON {
		return err
	}
	if err := a.showParagraph(holdingLines(s)); err != nil {
		return err
	}
	x := &s.Settings
	a.Notef("groups %s, moves %s, lost-after %s, grow-after %s, shrink-after %s, copy-rate %s",
		x.Groups, x.Moves, x.LostAfter, x.GrowAfter, x.ShrinkAfter, humanize.IBytes(uint64(x.CopyRate)))
	// A split that is about to happen is among the notes.
	if holdAll := len(s.Members) <= s.WantedCopies; x.Groups == scale.PreferOne && holdAll == (len(s.Groups) == 1) {
		a.Notef("%s", scale.SplitWarning(s.WantedCopies, holdAll))
	}
	if t := s.Target; t != nil {
		a.Notef("scaled to %d members: %s-%[1]d and higher are kept out", t.Members, t.Prefix)
	}
	a.noteAll(copyLines(s))
	if len(s.Plan) > 0 {
		a.Notef("more is planned: spacegrid scale plan")
	}
	return nil
}

// showParagraph writes lines to stdout, after an empty one that ends the table above them.
func (a *app) showParagraph(lines []string) error {
	if len(lines) == 0 {
		return nil
	}
	text := []byte{'\n'}
	for _, line := range lines {
		text = fmt.Appendln(text, cli.Printable(line))
	}
	_, err := a.Out.Write(text)
	return err
}

// holdingLines says what each member holds, and what another would add. A member of an earlier release
// tells neither.
func holdingLines(s *scale.Status) (lines []string) {
	if s.NextMember == "" {
		return nil
	}
	for _, m := range s.Members {
		if m.State == scale.Lost {
			continue
		}
		line := fmt.Sprintf("member %s holds %s", m.Name, scale.Holding(m.Share))
		switch {
		case m.Share > 0:
			line += fmt.Sprintf(" (%s)", humanize.IBytes(uint64(m.Bytes)))
		case m.State == scale.Active && m.AwaySince.IsZero() && len(m.Replicas) == 0:
			line += " (it serves ports, runs units, and can replace a lost member)"
		}
		if slices.ContainsFunc(s.Copies, func(c scale.Copy) bool { return c.Member == m.Name }) {
			line += ", is receiving a copy"
		}
		if m.MaxMemory > 0 {
			line += fmt.Sprintf(", and needs %d%% of its memory", scale.Percent(m.NeededMemory, m.MaxMemory))
		}
		lines = append(lines, line)
	}
	lines = append(lines, s.NextMember)
	if s.MoreGroups != "" {
		lines = append(lines, s.MoreGroups)
	}
	return lines
}

// copyLines says how far each copy is.
func copyLines(s *scale.Status) (lines []string) {
	for _, c := range s.Copies {
		line := fmt.Sprintf("group %d to member %s", c.Group, c.Member)
		if c.Partition != nil {
			line = fmt.Sprintf("partition %d from group %d to %d", *c.Partition, c.From, c.Group)
		}
		line += ": " + copyProgress(&c)
		if c.Waits != "" {
			line += "; " + c.Waits
		}
		lines = append(lines, line)
	}
	return lines
}

// copyProgress gives a rate and a remaining time only while counted bytes arrive.
func copyProgress(c *scale.Copy) string {
	done, total := humanize.IBytes(uint64(c.Done)), humanize.IBytes(uint64(c.Total))
	switch {
	case c.Done == 0:
		return "about " + total + " in all"
	case c.Done < c.Total:
		return fmt.Sprintf("%s of %s, %s/s, %v left", done, total, humanize.IBytes(uint64(c.Rate)), time.Duration(c.Left)*time.Second)
	case c.Step != "":
		return fmt.Sprintf("%s of %s, past the step %s", done, total, c.Step)
	}
	return done + " of " + total
}

func (a *app) showPlan(s *scale.Status) error {
	if len(s.Plan) == 0 && a.Flags.Output != cli.OutputJSON {
		a.Notef("nothing is planned")
		return nil
	}
	t := &cli.Table{Header: []string{"STEP", "COPIES"}}
	for _, step := range s.Plan {
		t.Add(step.What, humanize.IBytes(uint64(step.Bytes)))
	}
	return a.Show(s.Plan, t)
}

func (a *app) scaleSetCommand() *cobra.Command {
	var s scale.Settings
	c := &cobra.Command{
		Use: "set", Short: "Change the cluster's rebalancing and repair settings", Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if s == (scale.Settings{}) {
				return cli.Usagef("say what to set; spacegrid scale status shows the settings")
			}
			return a.manage(c, func(ctx context.Context, g *grid.Grid) error { return manage.Set(ctx, g, s) })
		},
	}
	p := c.Flags()
	p.StringVar(&s.Groups, "groups", "", "number of raft groups; memory for one until a member needs half of its memory; fewest for at least one per set of as many members as copies; auto for one per member; or prefer-one for one group until there are more members than copies")
	p.StringVar(&s.Moves, "moves", "", "auto, or manual: groups and partitions move only when you move them")
	p.StringVar(&s.LostAfter, "lost-after", "", "how long a member may be away before its replicas are rebuilt, or never")
	p.StringVar(&s.GrowAfter, "grow-after", "", "how long to wait after the cluster grows before adding groups")
	p.StringVar(&s.ShrinkAfter, "shrink-after", "", "how long to wait after the cluster shrinks before retiring groups")
	p.Var((*cli.ByteSize)(&s.CopyRate), "copy-rate", "maximum bytes of copied data that a member receives per second (64MiB by default); a value above the default also turns off throttling by CPU load")
	p.Lookup("copy-rate").DefValue = ""
	return c
}

// awaitScale looks at the cluster until done says so, and tells what changes meanwhile.
func (a *app) awaitScale(ctx context.Context, g *grid.Grid, limit time.Duration, done func(*scale.Status) bool) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	var told []string
	for last := time.Now(); ; {
		s, err := manage.Status(ctx, g)
		if err == nil && done(s) {
			return nil
		}
		if time.Since(last) >= time.Second && ctx.Err() == nil {
			lines := []string{fmt.Sprint(err)}
			if err == nil {
				lines = append(copyLines(s), s.Notes...)
			}
			a.noteAll(slices.DeleteFunc(slices.Clone(lines), func(line string) bool { return slices.Contains(told, line) }))
			told, last = lines, time.Now()
		}
		if !backoff.Pause(ctx, scaleEvery) {
			return fmt.Errorf("not done yet; the cluster continues in the background (spacegrid scale status): %w", ctx.Err())
		}
	}
}
