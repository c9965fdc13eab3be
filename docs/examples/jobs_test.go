package examples

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/processingunit"
)

type Mail struct {
	ID     string    `grid:"id,key"`
	To     string    `grid:"to"`
	SendAt time.Time `grid:"send_at,omitempty"`
}

func newPost(send func(ctx context.Context, id, to string) error) *processingunit.Unit {
	u := processingunit.NewWith("post", processingunit.Config{Version: "1.4.0"})
	mails := processingunit.Space[Mail](u, "mails")
	processingunit.Claim(u, mails, func(ctx context.Context, job *processingunit.Job[Mail]) error {
		if left := time.Until(job.Value.SendAt); left > 0 {
			return job.Snooze(ctx, left)
		}
		if !strings.Contains(job.Value.To, "@") {
			return processingunit.Refuse("%q is no address", job.Value.To)
		}
		return send(ctx, job.ID(), job.Value.To)
	}, processingunit.WorkOptions{Attempts: 5, FinalRefusals: true})
	return u
}

// The queue of docs/jobs.md sends what is due, buries what is refused, and lets waiting mails be managed.
func TestOperatingJobs(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		var sent atomic.Int64
		c.Deploy(func() *processingunit.Unit {
			return newPost(func(context.Context, string, string) error { sent.Add(1); return nil })
		})
		ctx, g, soon := t.Context(), c.Dial(), time.Now().Add(3*time.Second)
		mails, err := grid.OpenSpace[Mail](ctx, g, "mails")
		for _, m := range []Mail{{ID: "m-1", To: "ann@example.com"}, {ID: "m-2", To: "bob"}, {"m-3", "cy@example.com", soon}, {"m-4", "di@example.com", soon}} {
			if err == nil {
				_, err = mails.Write(ctx, m)
			}
		}
		time.Sleep(time.Second)
		moved := processingunit.Reschedule(ctx, g, "mails", "m-3", time.Now().Add(48*time.Hour))
		cancelled := processingunit.Cancel(ctx, g, "mails", "m-4")
		time.Sleep(4 * time.Second)
		_, dead := g.Take(ctx, "mails-dead", "m-2", grid.TakeOptions{})
		if err := errors.Join(err, moved, cancelled, dead); err != nil || sent.Load() != 1 {
			t.Errorf("%d sent: %v", sent.Load(), err)
		}
	})
}

// A week of a nightly schedule has seven runs.
func TestAWeekOfReports(t *testing.T) {
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		var reports atomic.Int64
		c.Deploy(func() *processingunit.Unit {
			u := processingunit.New("post")
			processingunit.Every(u, "report", "TZ=Europe/Berlin 30 2 * * *", func(context.Context, *processingunit.Job[processingunit.Tick]) error {
				reports.Add(1)
				return nil
			}, processingunit.WorkOptions{})
			return u
		})
		c.Advance(7 * 24 * time.Hour)
		if n := reports.Load(); n != 7 {
			t.Errorf("%d reports in a week", n)
		}
	})
}
