package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/status/overview"
)

// modeFlags are the settings of replicated and eventual spaces that can be altered.
type modeFlags struct {
	maxSize    cli.ByteSize
	offlineFor time.Duration
}

func (f *modeFlags) register(c *cobra.Command) {
	c.Flags().Var(&f.maxSize, "max-size", "size at which a replicated or eventual space refuses to grow; 0 means 256MiB")
	c.Flags().DurationVar(&f.offlineFor, "offline-for", space.DefaultOfflineFor,
		"how long a cut-off member of a secured grid keeps serving an eventual space; 0 means ten seconds, as for other spaces")
}

// alter adds the flags that were given to an alteration.
func (f *modeFlags) alter(c *cobra.Command, change *grid.Alteration) error {
	if c.Flags().Changed("max-size") {
		change.MaxSize = new(int64(f.maxSize))
	}
	if c.Flags().Changed("offline-for") {
		if f.offlineFor < 0 {
			return cli.Usagef("--offline-for must not be negative")
		}
		change.OfflineFor = new(cmp.Or(f.offlineFor, -1)) // in a definition, 0 selects the default
	}
	return nil
}

// define sets the mode of a new space, and the flags that were given.
func (f *modeFlags) define(c *cobra.Command, mode string, def *space.Definition) (err error) {
	var given grid.Alteration
	if err := f.alter(c, &given); err != nil {
		return err
	}
	if def.Mode, err = space.ParseDistribution(mode); err != nil {
		return err
	}
	// A default is stored as 0, so that spelling it out does not make a conflicting definition.
	if given.OfflineFor != nil && (def.Mode != space.Eventual || f.offlineFor != space.DefaultOfflineFor) {
		def.OfflineFor = *given.OfflineFor
	}
	if def.Mode == space.Partitioned || f.maxSize != space.DefaultMaxSize {
		def.MaxSize = int64(f.maxSize)
	}
	return nil
}

// spacesTable lists spaces. It has a column for the mode only if some space is not partitioned, so
// that scripts for other grids find the columns that they know.
func spacesTable(g *grid.Grid, defs ...space.Definition) *cli.Table {
	t := &cli.Table{Header: []string{"NAME", "SHAPE", "KEY", "LEASE", "INDEXES"}}
	if slices.ContainsFunc(defs, func(d space.Definition) bool { return d.Mode != space.Partitioned }) {
		t.Header = append(t.Header, "MODE")
	}
	for i := range defs {
		v := viewOf(g, &defs[i])
		t.Add([]any{v.Name, v.Shape, v.Key, v.Lease, v.indexes(), defs[i].Mode}[:len(t.Header)]...)
	}
	return t
}

// describeMode adds the mode of a space to its description, with the current figures of its views.
// It returns those, or nil. They are optional, because they take the rule monitor.
func (a *app) describeMode(ctx context.Context, t *cli.Table, d *space.Definition) *overview.SpaceViews {
	t.Add("mode", d.Mode)
	if d.Mode == space.Partitioned {
		return nil
	}
	t.Add("max size", humanize.IBytes(uint64(d.SizeLimit())))
	switch {
	case d.OfflineFor < 0:
		t.Add("offline for", "10s, as other spaces")
	case d.Mode == space.Eventual:
		t.Add("offline for", cmp.Or(d.OfflineFor, space.DefaultOfflineFor))
	}
	views, err := a.viewsOf(ctx, d.Name)
	if err != nil {
		a.Notef("the size and the other current figures are left out: %s", cli.Printable(err.Error()))
		return nil
	}
	t.Add("size", fmt.Sprintf("%s (%d %%)", humanize.IBytes(uint64(views.Bytes)), 100*views.Bytes/d.SizeLimit()))
	t.Add("entries", views.Entries)
	t.Add("views", fmt.Sprintf("members: %d, clients: %d", len(views.Members), views.Clients))
	if views.AgeSeconds < 0 {
		t.Add("view age", "unknown: a member has not caught up yet")
	} else {
		t.Add("view age", roundSeconds(views.AgeSeconds, time.Millisecond))
	}
	if e := views.Eventual; e != nil {
		pending := "0"
		if e.Pending > 0 {
			pending = fmt.Sprintf("%d, the oldest for %s", e.Pending, roundSeconds(e.PendingSeconds, time.Millisecond))
		}
		t.Add("pending writes", pending)
		t.Add("delay", roundSeconds(e.DelaySeconds, time.Microsecond))
		t.Add("collision rate", fmt.Sprintf("%.2f/s measured, %.2f/s predicted", e.CollisionRate, e.PredictedRate))
		t.Add("collisions", fmt.Sprintf("%d since the members started, %d dropped from the journal", e.Collisions, e.Dropped))
	}
	return views
}

func (a *app) viewsOf(ctx context.Context, name string) (*overview.SpaceViews, error) {
	var v overview.View
	if err := a.inquire(ctx, "overview", &v); err != nil {
		return nil, err
	}
	for _, s := range v.Spaces {
		if s.Name == name && s.Views != nil {
			return s.Views, nil
		}
	}
	return nil, errors.New("no member has reported its view of the space yet")
}

func roundSeconds(seconds float64, unit time.Duration) time.Duration {
	return time.Duration(seconds * float64(time.Second)).Round(unit)
}
