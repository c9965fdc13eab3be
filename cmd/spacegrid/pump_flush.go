package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
)

const (
	// askAgain is how long flush waits before it asks about dead letters once more,
	// while another member takes a partition over.
	askAgain = 100 * time.Millisecond
	// askLate is how long flush asks why a sink is not done when its time is up.
	askLate = 3 * time.Second
	// pausedFlushTimeout bounds the flush of a paused sink, which can only confirm what it has.
	pausedFlushTimeout = 5 * time.Second
)

func (a *app) pumpFlushCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "flush SINK",
		Short: "Wait until a sink has all changes written so far",
		Long: `Flush waits until a sink has processed all changes written before the call. The exit
status is 0 only if all of them are in the sink's tables. It is 1 if the sink has
rejected changes; flush then reports how many are rejected or queued behind those. It is
also 1 if changes are pending for a paused sink, or are still pending when --timeout
expires; flush then explains why and what to do. It is 5 if the sink has stopped because
it missed changes, as after a cold start.

Flush contacts a database or writer even if no changes are pending, so one that is down
or was restored from a backup does not count as up to date. Rows that the sink did not
write are counted on stderr and do not affect the exit status.`,
		Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			return a.WithGrid(c.Context(), func(ctx context.Context, g *grid.Grid) error { return a.flush(ctx, g, args[0]) })
		},
	}
}

// flush waits for a sink, and fails if it does not get everything, or refuses some of
// it.
func (a *app) flush(ctx context.Context, g *grid.Grid, sink string) error {
	// The member that this process has dialed may not have heard of a resume yet. Without a quorum, its state is the best there is.
	if slices.ContainsFunc(g.Sinks(), func(s grid.SinkDefinition) bool { return s.Name == sink && s.Paused }) {
		_ = engine.Router(g).Agree(ctx)
	}
	if l := lineOf(ctx, g, sink); l != nil && l.paused {
		if l.backlog > 0 {
			return a.unfinished(l)
		}
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, pausedFlushTimeout)
		defer cancel()
	}
	if err := g.FlushSink(ctx, sink); err != nil {
		if !errors.Is(ctx.Err(), context.DeadlineExceeded) {
			return err
		}
		late, cancel := context.WithTimeout(context.WithoutCancel(ctx), askLate)
		defer cancel()
		if l := lineOf(late, g, sink); l != nil && (l.backlog > 0 || len(l.troubles) > 0 || l.paused) {
			return a.unfinished(l)
		}
		return err
	}
	a.warnOfSink(ctx, g, sink)
	for {
		l := deadLetters(askAll[[]grid.SinkStatus](ctx, g, "sinks"), sink)
		switch {
		case l.partitions >= len(engine.Router(g).State().Table):
			if l.err(sink) == nil || settledMeanwhile(ctx, g, sink) {
				return checkFieldsWritten(ctx, g, sink)
			}
			return l.err(sink)
		case !cli.Sleep(ctx, askAgain):
			return fmt.Errorf("it is not known whether sink %s has refused changes: %w", sink, ctx.Err())
		}
	}
}

// warnOfSink prints the warnings of a sink that was just flushed. A member counts foreign rows
// when its own partitions are done, while others may still overwrite some. So a warning is
// confirmed by a second flush.
func (a *app) warnOfSink(ctx context.Context, g *grid.Grid, sink string) {
	l := lineOf(ctx, g, sink)
	if l == nil || len(l.warnings) == 0 {
		return
	}
	if len(g.Members()) > 1 && g.FlushSink(ctx, sink) == nil {
		l = cmp.Or(lineOf(ctx, g, sink), l)
	}
	a.warnAll(sink, l.warnings)
}

func (a *app) warnAll(sink string, warnings []string) {
	for _, text := range warnings {
		a.Notef("warning: sink %s: %s", sink, cli.Printable(text))
	}
}

// settledMeanwhile reports whether a sink has no dead letters. It settles some by itself, and
// members go on counting those for a few seconds.
func settledMeanwhile(ctx context.Context, g *grid.Grid, sink string) bool {
	letters, err := g.DeadLetters(ctx, sink, grid.DeadLetterID{}, 1)
	return err == nil && len(letters) == 0
}

// lineOf returns the status of a sink, nil if there is none.
func lineOf(ctx context.Context, g *grid.Grid, sink string) *sinkLine {
	lines := sumSinks(askAll[[]grid.SinkStatus](ctx, g, "sinks"), g.Sinks())
	i := slices.IndexFunc(lines, func(l sinkLine) bool { return l.name == sink })
	if i < 0 {
		return nil
	}
	return &lines[i]
}

// unfinished says what a sink lacks, why, and what to do: as its status does.
func (a *app) unfinished(l *sinkLine) error {
	advice := l.advice()
	if l.backlog > 0 {
		a.Notef("error: sink %s does not have everything that was written: %d changes wait", l.name, l.backlog)
	} else {
		a.Notef("error: sink %s has not confirmed that it has everything that was written", l.name)
		if l.paused {
			advice = append(advice, "paused: spacegrid pump resume "+l.name)
		}
	}
	for _, text := range advice {
		a.Notef("  %s", cli.Printable(text))
	}
	if len(advice) == 0 {
		a.Notef("  it is taking them: run this again, or give it more time with --timeout")
	}
	return cli.Exit(cli.ExitError)
}

// letterCount is how many dead letters a sink has in so many partitions.
type letterCount struct {
	refused, parked uint64
	partitions      int
}

// deadLetters counts the dead letters of a sink. A member knows those of a partition
// once the sink has told it how far it is there.
func deadLetters(all []told[[]grid.SinkStatus], sink string) (l letterCount) {
	known := map[space.PartitionID]bool{}
	for i := range all {
		for j := range all[i].Answer {
			s := &all[i].Answer[j]
			if s.Sink != sink {
				continue
			}
			for k := range s.Partitions {
				p := &s.Partitions[k]
				if p.State == "following" || p.State == "ahead" {
					known[p.Partition] = true
					l.refused += p.DeadLetters
					l.parked += p.Parked
				}
			}
		}
	}
	l.partitions = len(known)
	return l
}

// err says what is not in the sink's tables, nil if everything is.
func (l letterCount) err(sink string) error {
	switch {
	case l.refused+l.parked == 0:
		return nil
	case l.parked == 0:
		return fmt.Errorf("not in the tables of sink %s: changes that it has refused: %d (spacegrid pump dead list %s says why)", sink, l.refused, sink)
	}
	return fmt.Errorf("not in the tables of sink %s: %d changes, of which it has refused %d; the others wait for those (spacegrid pump dead list %s says why)",
		sink, l.refused+l.parked, l.refused, sink)
}
