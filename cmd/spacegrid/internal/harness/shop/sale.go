package shop

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/examples/shop/webshop"
	"github.com/spacegrid/spacegrid/internal/admin/unitload"
	"github.com/spacegrid/spacegrid/internal/service/dispatch"
)

// The peak has 40 concurrent runs, which at the target of three for each instance need more than saleInstances.
const (
	saleTime      = 200 * time.Millisecond
	saleInstances = 12
	saleQuietRate = 10
	salePeakRate  = 200
	saleItems     = 2000
)

// The schedule of the sale, in seconds. The peak lasts saleHoldSeconds with all instances, and peakSeconds at most.
const (
	saleQuietSeconds = 2
	saleRiseSeconds  = 6
	saleHoldSeconds  = 3
)

// SaleCommand returns spacegrid demo sale.
func SaleCommand(a *cli.App) *cobra.Command {
	var keep bool
	c := &cobra.Command{
		Use:   "sale",
		Short: "Show a sale by a method that scales out to workers, and back",
		Long: `Sell through one method on three members, raise the load, and let the provisioner
start nine workers that run the method, and stop them again. Then prove from the
buyers' receipts that the grid and the stores on disk have every order once. The
method waits instead of computing, so this shows the scaling, and bench scale
measures the capacity. It takes about half a minute. Everything runs on loopback,
with its data in a temporary directory that is removed.`,
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error { return runSale(c.Context(), a, keep) },
	}
	c.Flags().BoolVar(&keep, "keep", false, "leave the data directory, with the logs of all processes")
	return c
}

// saleReport is the result of a sale.
type saleReport struct {
	Instances  [3]int   `json:"instances"` // at the start, at most, and at the end
	Receipts   int      `json:"receipts"`
	OnWorkers  int      `json:"on_workers"` // receipts from a run on a worker
	Failed     int      `json:"failed"`     // calls, with or without effect
	Orders     int      `json:"orders"`     // in the grid
	Stores     int      `json:"stores_that_agree"`
	Violations []string `json:"violations,omitempty"` // the first few
	OK         bool     `json:"ok"`
}

func saleSetup(program string) setup {
	return setup{program: program, sale: true, items: saleItems, most: saleInstances, downAfter: time.Second}
}

func runSale(ctx context.Context, a *cli.App, keep bool) (err error) {
	program, err := os.Executable()
	if err != nil {
		return err
	}
	d := &demo{screen: newScreen(a.Err, saleInstances)}
	d.screen.sayf("starting %d members, with a catalogue of %d items", members, saleItems)
	d.rig, err = openRig(ctx, saleSetup(program))
	defer func() {
		if err = errors.Join(err, d.rig.close(keep)); keep {
			a.Notef("the data is in %s", d.rig.dir)
		}
	}()
	if err != nil {
		return err
	}
	r, err := d.sale(ctx)
	if err != nil {
		return err
	}
	if err := a.Show(r, r.summary()); err != nil || r.OK {
		return err
	}
	return demoFailed(a, r.Violations)
}

// sale raises the load of the method to its peak, and lowers it again until the workers are gone.
func (d *demo) sale(ctx context.Context) (*saleReport, error) {
	before, err := unitload.Read(ctx, d.rig.grid, unitName)
	if err != nil {
		return nil, err
	}
	d.load = startLoad(ctx, saleItems, saleQuietRate, 1, func(ctx context.Context, v webshop.Visit) (webshop.Page, error) {
		return sell.Call(ctx, d.rig.visitors, purchase{Item: v.Item, Buyer: v.Buyer, Takes: saleTime})
	})
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	r := &saleReport{}
	// run samples a load for some seconds, or until more returns false.
	run := func(rate, seconds int, more func() bool) {
		d.phase(ctx, tick, rate, seconds, func(int) bool {
			r.Instances[1] = max(r.Instances[1], d.last.instances)
			return more == nil || more()
		})
	}
	d.screen.sayf("%d sales a second: each is one call of a method, which counts the sale and writes the order", saleQuietRate)
	run(saleQuietRate, saleQuietSeconds, nil)
	r.Instances[0] = d.last.instances
	d.screen.sayf("the load rises to %d sales a second; the target is three concurrent calls for each instance", salePeakRate)
	for second := 1; second <= saleRiseSeconds; second++ {
		run(saleQuietRate+(salePeakRate-saleQuietRate)*second/saleRiseSeconds, 1, nil)
	}
	run(salePeakRate, peakSeconds, func() bool { return d.last.instances < saleInstances })
	run(salePeakRate, saleHoldSeconds, nil)
	d.screen.sayf("the sale is over: %d sales a second", saleQuietRate)
	run(saleQuietRate, ebbSeconds, func() bool { return d.last.instances > members })
	r.Instances[2] = d.last.instances

	calls, p, err := d.finish(ctx)
	if err != nil {
		return nil, err
	}
	for _, c := range calls {
		if c.err == nil && !slices.ContainsFunc(before.Instances, func(in dispatch.Instance) bool { return in.PID == c.page.PID }) {
			r.OnWorkers++
		}
	}
	r.Receipts, r.Failed, r.Orders, r.Stores, r.Violations = p.Receipts, p.Failed+p.Unclear, p.Orders, p.Stores, p.Violations
	r.OK = len(r.Violations) == 0 && r.Failed == 0 && r.OnWorkers > 0 && r.Instances[2] == members
	return r, nil
}

func (r *saleReport) summary() *cli.Table {
	t := &cli.Table{}
	t.Add("instances", fmt.Sprintf("%d → %d → %d", r.Instances[0], r.Instances[1], r.Instances[2]))
	t.Add("calls", fmt.Sprintf("%d answered, %d of them run by workers; %d failed", r.Receipts, r.OnWorkers, r.Failed))
	t.Add("orders", fmt.Sprintf("%d receipts, %d in the grid", r.Receipts, r.Orders))
	t.Add("stores", fmt.Sprintf("%d of %d have the grid's orders", r.Stores, members))
	t.Add("verdict", verdict(r.Violations))
	return t
}
