package processingunit_test

import (
	"context"
	"encoding/json"
	"slices"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/internal/status/overview"
	"github.com/spacegrid/spacegrid/processingunit"
)

// The fourth member of a new grid holds no data. Jobs, schedules, watches, views and scatters work there, also after
// its restart, and it raises no alarm.
func TestAMemberWithoutDataRunsUnits(t *testing.T) {
	gridtest.Run(t, 4, func(t *testing.T, c *gridtest.Cluster) {
		c.Deploy(func() *processingunit.Unit { return ledgerUnit(grid.SpaceOptions{}) })
		c.Kill(3)
		c.Start(3)
		c.Ready()
		ctx, g, d := t.Context(), c.Member(3), &diary{}
		groups := g.Router().State().Groups
		if _, holds := groups[0].Replica("m4"); holds || len(groups) != 1 {
			t.Fatalf("the groups are %+v", groups)
		}

		u := workers(options{}, func(_ context.Context, j *job) error {
			d.note("job", j.Value.Name)
			return nil
		})()
		processingunit.Watch(u, "notes", processingunit.Space[counter](u, "notes"), func(context.Context, processingunit.Change[counter]) error {
			d.note("change")
			return nil
		}, options{})
		processingunit.Every(u, "tick", "@every 2s", func(context.Context, *processingunit.Job[processingunit.Tick]) error {
			d.note("tick")
			return nil
		}, options{})
		must(0, u.Deploy(ctx, g))
		notes := must(grid.OpenView[counter](ctx, g, "notes", grid.ViewOptions{}))
		defer notes.Close()
		time.Sleep(time.Second)
		must(counters(t, g, "jobs").Write(ctx, counter{Name: "a"}))
		must(counters(t, g, "notes").Write(ctx, counter{Name: "b"}))
		fillLedger(t, g, 12, func(id int) ledgerRow { return ledgerRow{ID: id, Branch: id, Cents: 10} })
		time.Sleep(10 * time.Second)

		d.want(t, "job", "job a")
		d.want(t, "change", "change")
		must(notes.Read(ctx, "b"))
		if sum := must(ledgerTotal.Call(ctx, g, ledgerAsk{})); sum.Cents != 120 || len(d.with("tick")) < 3 {
			t.Errorf("the scatter finds %+v, and the schedule has run %d times", sum, len(d.with("tick")))
		}
		var v overview.View
		must(0, json.Unmarshal(must(g.Inspect(ctx, "m4", "overview")), &v))
		rows := v.Spaces[slices.IndexFunc(v.Spaces, func(s overview.Space) bool { return s.Name == "rows" })]
		if len(v.Alarms) > 0 || v.Members[3].State != "ready" || rows.Size == nil || rows.Entries != 12 {
			t.Errorf("m4 is %s, and sees %+v, with the alarms %+v", v.Members[3].State, rows, v.Alarms)
		}
	})
}
