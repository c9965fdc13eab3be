package demo

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
	"github.com/spacegrid/spacegrid/internal/status/overview"
)

const (
	noteSpace = "notes"
	noteKeys  = 200
	noteRate  = 200 // overwrites per second on each member
	// connectedTime exceeds the five seconds over which a member measures the replication delay.
	connectedTime = 9 * time.Second
	cutTime       = 5 * time.Second
	convergeTime  = 30 * time.Second
	splitDemoTime = 2 * time.Minute
)

// note is an entry of the eventual space. No two writes have the same text.
type note struct {
	ID   string `grid:"id,key"`
	Text string `grid:"text"`
}

// noteWrite records one write.
type noteWrite struct {
	key int
	at  time.Time
}

// phaseReport describes the writes before the cut, or during it.
type phaseReport struct {
	Writes     int   `json:"writes"`
	Collisions int64 `json:"collisions"`
	Predicted  int   `json:"predicted"`
}

// splitReport is the result of spacegrid demo split. Its JSON names are part of the interface.
type splitReport struct {
	Connected        phaseReport `json:"connected"`
	Split            phaseReport `json:"split"`
	DelayMS          float64     `json:"delay_ms"`
	MinorityWrites   int         `json:"minority_writes"`
	ConvergenceMS    int64       `json:"convergence_ms"`
	StoreDifferences int         `json:"store_differences"`
	OK               bool        `json:"ok"`
}

func splitCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "split",
		Short: "Show an eventual space that is written on both sides of a network split",
		Long: `Start three members that all overwrite the entries of one eventual space. Cut one
off while both sides go on writing, and heal the cut. Then report the time until
all views agree, the collisions beside their predicted number, and whether the
stores on disk hold the same. The members run in this process, on a simulated
network, with their data in a temporary directory. It takes about 20 seconds.`,
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			ctx, cancel := context.WithTimeout(c.Context(), splitDemoTime)
			defer cancel()
			dir, err := os.MkdirTemp("", "spacegrid-demo-")
			if err != nil {
				return err
			}
			d := &splitDemo{app: a, dir: dir}
			if err := errors.Join(d.run(ctx), d.members.close(), os.RemoveAll(dir)); err != nil {
				return err
			}
			if err := a.Show(d.report, d.report.summary()); err != nil || d.report.OK {
				return err
			}
			return cli.Exit(cli.ExitError)
		},
	}
}

// splitDemo is one run of spacegrid demo split.
type splitDemo struct {
	app       *cli.App
	dir       string
	members   splitMembers
	notes     []*grid.Eventual[note] // by member
	committed lab.Content            // the latest linearizable scan
	report    splitReport
}

func (d *splitDemo) run(ctx context.Context) error {
	d.app.Notef("starting three members, %v apart", linkDelay)
	if err := d.members.open(ctx, d.dir); err != nil {
		return err
	}
	for _, g := range d.members.grids {
		notes, err := grid.OpenEventual[note](ctx, g, noteSpace)
		if err != nil {
			return err
		}
		d.notes = append(d.notes, notes)
	}
	for _, phase := range []func(context.Context) error{d.connected, d.split, d.compareStores} {
		if err := phase(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (d *splitDemo) connected(ctx context.Context) error {
	d.app.Notef("each member overwrites %d of %d entries a second, for %v", noteRate, noteKeys, connectedTime)
	writes, err := d.write(ctx, connectedTime)
	if err != nil {
		return err
	}
	stats, err := inspectAll[overview.SpaceView](ctx, &d.members, "views")
	if err != nil {
		return err
	}
	r, delay := &d.report, 0.0
	for _, views := range stats {
		delay += views[0].Eventual.DelaySeconds / float64(len(stats))
	}
	r.DelayMS = math.Round(1e4*delay) / 10
	r.Connected = phaseReport{Writes: len(slices.Concat(writes...)), Predicted: byFormula(writes, delay, connectedTime)}
	if err := d.converge(ctx); err != nil {
		return err
	}
	r.Connected.Collisions, err = d.members.grids[0].Count(ctx, noteSpace+"-collisions", nil)
	return err
}

func (d *splitDemo) split(ctx context.Context) error {
	d.app.Notef("cutting %s off; both sides go on writing for %v", splitNames[2], cutTime)
	d.members.cut()
	writes, err := d.write(ctx, cutTime)
	d.members.heal()
	healed := time.Now()
	if err != nil {
		return err
	}
	d.app.Notef("the cut is healed")
	if err := d.converge(ctx); err != nil {
		return err
	}
	r, majority, minority := &d.report, writes[:2], writes[2]
	r.ConvergenceMS, r.MinorityWrites = time.Since(healed).Milliseconds(), len(minority)
	journal, err := d.members.grids[0].Count(ctx, noteSpace+"-collisions", nil)
	r.Split = phaseReport{
		Writes: len(slices.Concat(writes...)), Collisions: journal - r.Connected.Collisions,
		Predicted: acrossTheCut(slices.Concat(majority...), minority) + byFormula(majority, linkDelay.Seconds(), cutTime),
	}
	return err
}

// write overwrites random entries on every member, and returns each member's writes. They arrive as a
// Poisson process, as the formula assumes.
func (d *splitDemo) write(ctx context.Context, duration time.Duration) ([][]noteWrite, error) {
	writes, errs := make([][]noteWrite, len(d.notes)), make([]error, len(d.notes))
	end := time.Now().Add(duration)
	var wg sync.WaitGroup
	for i, notes := range d.notes {
		wg.Go(func() {
			for due := time.Now(); due.Before(end) && errs[i] == nil && cli.Sleep(ctx, time.Until(due)); {
				w := noteWrite{key: rand.IntN(noteKeys), at: time.Now()}
				errs[i] = notes.Write(ctx, note{ID: strconv.Itoa(w.key), Text: fmt.Sprint(splitNames[i], " ", due.UnixNano())})
				writes[i] = append(writes[i], w)
				due = due.Add(time.Duration(rand.ExpFloat64() * float64(time.Second) / noteRate))
			}
		})
	}
	wg.Wait()
	return writes, errors.Join(errors.Join(errs...), ctx.Err())
}

// byFormula returns the collisions to be expected of connected writers, from N·(N−1)·u²·RL/S per
// second. delay is RL, in seconds.
func byFormula(writes [][]noteWrite, delay float64, duration time.Duration) int {
	n := float64(len(writes))
	u := float64(len(slices.Concat(writes...))) / n / duration.Seconds()
	return int(math.Round(n * (n - 1) * u * u * delay / noteKeys * duration.Seconds()))
}

// acrossTheCut returns the collisions to be expected when the minority's writes, in order, are
// committed after the majority's. Each loses if the majority wrote its key later. Otherwise it wins,
// and the first that does so displaces the majority's value.
func acrossTheCut(majority, minority []noteWrite) (collisions int) {
	last := map[int]time.Time{}
	for _, w := range majority {
		if w.at.After(last[w.key]) {
			last[w.key] = w.at
		}
	}
	for _, w := range minority {
		if at, ok := last[w.key]; ok {
			collisions++
			if w.at.After(at) {
				delete(last, w.key)
			}
		}
	}
	return collisions
}

// converge waits until all writes are committed and every view equals a linearizable scan.
func (d *splitDemo) converge(ctx context.Context) error {
	if err := d.members.sync(ctx); err != nil {
		return err
	}
	// A member would answer from its view, so the scan needs a client.
	client, err := grid.DialWith(ctx, d.members.net.Dialer("client"), splitNames[0]+":1")
	if err != nil {
		return err
	}
	committed, err := lab.GridContent(ctx, client, noteSpace)
	if err := errors.Join(err, client.Close()); err != nil {
		return err
	}
	d.committed = committed
	return lab.Poll(ctx, convergeTime, "wait until the views agree", func(ctx context.Context) error {
		for i, g := range d.members.grids {
			view, err := lab.GridContent(ctx, g, noteSpace)
			if err != nil {
				return err
			}
			if !maps.EqualFunc(view[noteSpace], committed[noteSpace], func(a, b lab.StoredEntry) bool { return slices.Equal(a.Value, b.Value) }) {
				return fmt.Errorf("the view of %s differs from the committed entries", splitNames[i])
			}
		}
		return nil
	})
}

func (d *splitDemo) compareStores(ctx context.Context) error {
	d.app.Notef("stopping the members, to read their stores from disk")
	if err := lab.Poll(ctx, convergeTime, "wait for the replicas", d.members.aligned); err != nil {
		return err
	}
	if err := d.members.close(); err != nil {
		return err
	}
	var stores []string
	for _, name := range splitNames {
		stores = append(stores, filepath.Join(d.dir, name, "store"))
	}
	differences, err := lab.StoresDiffer(ctx, stores, splitPartitions, d.committed)
	for _, difference := range differences {
		d.app.Notef("violation: %s", difference)
		d.report.StoreDifferences += difference.Entries
	}
	d.report.OK = len(differences) == 0
	return err
}

func (r *splitReport) summary() *cli.Table {
	collisions := func(p phaseReport) string { return fmt.Sprintf("%d counted, %d predicted", p.Collisions, p.Predicted) }
	t := &cli.Table{Header: []string{"WHAT HAPPENED", "", ""}}
	t.Add("connected", fmt.Sprintf("%d writes", r.Connected.Writes), fmt.Sprintf("the other members had each after %.1f ms on average", r.DelayMS))
	t.Add("  collisions", collisions(r.Connected), "by N·(N−1)·u²·RL/S: members, writes a second of each, that delay, entries")
	t.Add("split", fmt.Sprintf("%d writes", r.Split.Writes), fmt.Sprintf("none failed; %d were made on the member without a majority", r.MinorityWrites))
	t.Add("  collisions", collisions(r.Split), "not by the formula: every entry that both sides wrote must collide, once for each")
	t.Add("", "", "write of the minority that is too old, and once more if its last one wins")
	t.Add("converged", fmt.Sprintf("%d ms", r.ConvergenceMS), "from the end of the cut until all was committed and all views had it")
	t.Add("views", "all 3 agree", "with a linearizable scan; every loser is in the space "+noteSpace+"-collisions")
	stores := "all 3 agree"
	if !r.OK {
		stores = fmt.Sprintf("%d rows differ", r.StoreDifferences)
	}
	t.Add("stores", stores, "read from disk after the members had stopped")
	return t
}
