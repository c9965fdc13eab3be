package shop

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/internal/admin/unitstore"
)

// The schedule of the demo, in seconds. The last phase ends as soon as the workers are gone.
const (
	quietSeconds = 5
	peakSeconds  = 35
	ebbSeconds   = 50
)

const (
	demoItems     = 100_000
	demoInstances = 20
	demoDownAfter = 5 * time.Second
)

// Command returns spacegrid demo elastic.
func Command(a *cli.App) *cobra.Command {
	var keep bool
	c := &cobra.Command{
		Use:   "elastic",
		Short: "Show a shop that grows from 3 processes to 20 under load, and shrinks again",
		Long: `Run the example shop on three members, raise its load fifty-fold, and let the
provisioner start and stop workers. Then prove from the buyers' receipts that the
grid and the stores on disk have every order once, and every visit. It takes
under two minutes. Everything runs on loopback, with its data in a temporary
directory that is removed.`,
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error { return runDemo(c.Context(), a, keep) },
	}
	c.Flags().BoolVar(&keep, "keep", false, "leave the data directory, with the logs of all processes")
	c.AddCommand(childCommand())
	return c
}

// report is the result of the demo.
type report struct {
	proof
	Instances [3]int  `json:"instances"` // at the start, at most, and at the end
	UpSeconds int     `json:"up_seconds"`
	PeakP99MS int64   `json:"peak_p99_ms"` // in the last second of the peak
	Seconds   float64 `json:"seconds"`
	OK        bool    `json:"ok"`
}

func runDemo(ctx context.Context, a *cli.App, keep bool) (err error) {
	program, err := os.Executable()
	if err != nil {
		return err
	}
	d := &demo{screen: newScreen(a.Err, demoInstances)}
	d.screen.sayf("starting %d members, with a catalogue of %d items", members, demoItems)
	d.rig, err = openRig(ctx, setup{program: program, items: demoItems, most: demoInstances, downAfter: demoDownAfter, args: []string{lightPartner}})
	defer func() {
		if err = errors.Join(err, d.rig.close(keep)); keep {
			a.Notef("the data is in %s", d.rig.dir)
		}
	}()
	if err != nil {
		return err
	}
	r, err := d.run(ctx)
	if err != nil {
		return err
	}
	if err := a.Show(r, r.summary()); err != nil || r.OK {
		return err
	}
	return demoFailed(a, r.Violations)
}

func demoFailed(a *cli.App, violations []string) error {
	for _, v := range violations {
		a.Notef("violation: %s", v)
	}
	a.Notef("the demo failed (it needs two idle cores; --keep leaves the logs)")
	return cli.Exit(cli.ExitError)
}

type demo struct {
	rig    *rig
	load   *load
	screen *screen

	last    sample
	seen    int       // calls that are in a sample
	decided time.Time // of the last decision that was shown
}

func (d *demo) run(ctx context.Context) (*report, error) {
	d.load = startLoad(ctx, demoItems, lightQuietRate, buyEvery, d.rig.visit)
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	r := &report{}
	d.screen.sayf("%d visits a second: each reads a view and adds to a counter, and every tenth buys", lightQuietRate)
	d.phase(ctx, tick, lightQuietRate, quietSeconds, func(int) bool { return true })
	r.Instances[0] = d.last.instances
	d.screen.sayf("the sale begins: %d visits a second, of which an instance carries 40", lightPeakRate)
	d.phase(ctx, tick, lightPeakRate, peakSeconds, func(second int) bool {
		if d.last.instances > r.Instances[1] {
			r.Instances[1], r.UpSeconds = d.last.instances, second
		}
		return true
	})
	r.PeakP99MS = d.last.p99.Milliseconds()
	d.screen.sayf("the sale is over: %d visits a second", lightQuietRate)
	d.phase(ctx, tick, lightQuietRate, ebbSeconds, func(int) bool { return d.last.instances > members })
	r.Instances[2] = d.last.instances
	_, p, err := d.finish(ctx)
	if err != nil {
		return nil, err
	}
	r.proof, r.Seconds = *p, time.Since(d.screen.start).Round(time.Second).Seconds()
	r.OK = len(p.Violations) == 0 && p.Receipts > 0 && r.Instances[1] > members && r.Instances[2] == members
	return r, nil
}

// phase samples a load for some seconds, or until more returns false.
func (d *demo) phase(ctx context.Context, tick *time.Ticker, rate, seconds int, more func(second int) bool) {
	d.load.setRate(rate)
	for second := 1; second <= seconds && ctx.Err() == nil; second++ {
		<-tick.C
		if d.sample(ctx, rate); !more(second) {
			return
		}
	}
}

// finish ends the load, and returns its calls and their proof.
func (d *demo) finish(ctx context.Context) ([]call, *proof, error) {
	calls := d.load.stop()
	if ctx.Err() != nil {
		return nil, nil, context.Cause(ctx)
	}
	d.screen.sayf("comparing the receipts with the grid, and stopping the members to read their stores")
	p, err := d.rig.prove(ctx, calls)
	return calls, p, err
}

// sample shows the last second, and the provisioner's new decisions.
func (d *demo) sample(ctx context.Context, rate int) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	calls := d.load.ended()
	instances, _ := d.rig.instances(ctx) // without a signal, the last count stays
	d.last, d.seen = sample{rate, cmp.Or(instances, d.last.instances), p99(calls[d.seen:])}, len(calls)
	d.screen.add(d.last)
	status, _ := unitstore.Status(ctx, d.rig.grid, unitName) // the next sample catches up
	for _, decision := range status.Decisions {
		if decision.At.After(d.decided) && decision.From > 0 {
			d.screen.sayf("%s: %s", decision.Change(), decision.Detail)
			d.decided = decision.At
		}
	}
}

func verdict(violations []string) string {
	if len(violations) > 0 {
		return "receipts, grid and stores DIFFER"
	}
	return "receipts, grid and stores agree"
}

func (r *report) summary() *cli.Table {
	t := &cli.Table{}
	t.Add("instances", fmt.Sprintf("%d → %d → %d; the most after %d s", r.Instances[0], r.Instances[1], r.Instances[2], r.UpSeconds))
	t.Add("p99", fmt.Sprintf("%d ms at the end of the peak", r.PeakP99MS))
	t.Add("calls", fmt.Sprintf("%d answered, %d failed, %d unclear", r.Answered, r.Failed, r.Unclear))
	t.Add("visits", fmt.Sprintf("%d counted in the grid", r.Visits))
	t.Add("orders", fmt.Sprintf("%d receipts, %d in the grid", r.Receipts, r.Orders))
	t.Add("stores", fmt.Sprintf("%d of %d have the grid's orders and visits", r.Stores, members))
	t.Add("verdict", verdict(r.Violations))
	return t
}
