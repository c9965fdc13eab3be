package processingunit_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/internal/admin/jobs"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/proof/accesstest"
	"github.com/spacegrid/spacegrid/internal/proof/groupstest"
	"github.com/spacegrid/spacegrid/processingunit"
)

// jobEdit is a transaction on the job under Key. It also adds one to each of Counters.
type jobEdit struct {
	Key      string   `grid:"key,routing"`
	Steps    string   `grid:"steps"`
	Counters []string `grid:"counters"`
}

func (e jobEdit) run(tx *grid.Tx, queue *grid.Space[counter]) (err error) {
	q := queue.In(tx)
	for _, name := range e.Counters {
		if err := count(name)(tx); err != nil {
			return err
		}
	}
	for step := range strings.FieldsSeq(e.Steps) {
		switch step {
		case "cancel":
			err = q.Cancel(e.Key)
		case "try":
			if err = q.Cancel(e.Key); errors.Is(err, grid.ErrNotFound) || errors.Is(err, grid.ErrClaimed) {
				err = nil
			}
		case "tomorrow":
			err = q.Reschedule(e.Key, time.Now().Add(24*time.Hour), grid.Add("n", 10))
		case "now":
			err = q.Reschedule(e.Key, time.Time{}, grid.Set("n", -1))
		case "unmet":
			if err = q.Reschedule(e.Key, time.Time{}, grid.If("n > 1000"), grid.Set("n", -1)); errors.Is(err, grid.ErrUnmet) {
				err = nil
			}
		case "write":
			err = q.Write(counter{Name: e.Key, N: 5})
		case "read":
			_, err = q.Read(e.Key)
		case "refuse":
			err = errEnough
		}
		if err != nil {
			return err
		}
	}
	return nil
}

var (
	editJob       = processingunit.Method[jobEdit, bool]{Unit: "auctions", Name: "edit"}
	editJobAcross = processingunit.Method[jobEdit, bool]{Unit: "auctions", Name: "across"}
)

// auctions is a unit whose jobs fail once and then wait for an hour. One with a negative N is done, and one with 99 keeps running.
func auctions() *processingunit.Unit {
	u := processingunit.New("auctions")
	processingunit.Space[counter](u, "counters")
	queue := processingunit.Space[counter](u, "jobs")
	processingunit.Claim(u, queue, func(ctx context.Context, j *job) error {
		switch {
		case j.Value.N < 0:
			return j.Done(ctx, count("done"))
		case j.Value.N == 99:
			<-ctx.Done()
		}
		return errors.New("not yet")
	}, options{Pause: time.Hour, Timeout: time.Hour})
	edit := func(_ context.Context, tx *grid.Tx, e jobEdit) (bool, error) { return true, e.run(tx, queue) }
	editJob.Handle(u, edit)
	editJobAcross.HandleAcross(u, edit)
	return u
}

// describeJob returns the state, attempts and value of a job, and in how many hours it is due.
func describeJob(t *testing.T, g *grid.Grid, key string) string {
	l := listJobs(t, g, jobs.Selection{Key: []byte(key)})
	if len(l.Jobs) == 0 {
		return "gone"
	}
	j := l.Jobs[0]
	_, n, _ := strings.Cut(string(j.Value), `"n":`)
	n, _, _ = strings.Cut(n, ",")
	return fmt.Sprintf("%s attempts=%d n=%s in=%.0f", j.State, j.Attempts, n, max(time.Until(j.Due).Hours(), 0))
}

// A handler and a transaction move or cancel a delayed job together with their other writes, or do neither. Reads still
// do not find it, and a running job is left alone.
func TestATransactionMovesAndCancelsDelayedJobs(t *testing.T) {
	const untouched = "waiting attempts=1 n=1 in=1"
	cases := []struct {
		stored int // the N of the job; 0 for none
		steps  string
		err    error
		want   string
	}{
		{1, "cancel", nil, "gone"},
		{1, "tomorrow", nil, "waiting attempts=1 n=11 in=24"},
		{1, "tomorrow tomorrow", nil, "waiting attempts=1 n=21 in=24"},
		{1, "tomorrow cancel", nil, "gone"},
		{1, "now read", nil, "gone"},
		{1, "cancel write tomorrow", nil, "waiting attempts=0 n=15 in=24"},
		{1, "unmet", nil, untouched},
		{1, "cancel refuse", errEnough, untouched},
		{1, "cancel cancel", grid.ErrNotFound, untouched},
		{1, "read", grid.ErrNotFound, untouched},
		{1, "tomorrow read", grid.ErrNotFound, untouched},
		{0, "cancel", grid.ErrNotFound, "gone"},
		{0, "try", nil, "gone"},
		{0, "write tomorrow", nil, "waiting attempts=0 n=15 in=24"},
		{99, "tomorrow", grid.ErrClaimed, "running attempts=0 n=99 in=0"},
		{99, "try", nil, "running attempts=0 n=99 in=0"},
	}
	groupstest.RunBoth(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		c.Deploy(auctions)
		ctx, g := t.Context(), c.Dial()
		queue, totals := counters(t, g, "jobs"), counters(t, g, "counters")
		transact := func(g *grid.Grid) func(jobEdit) error {
			return func(e jobEdit) error {
				return g.Transact(ctx, func(tx *grid.Tx) error { return e.run(tx, queue) })
			}
		}
		ways := map[string]func(jobEdit) error{
			"client": transact(g), "member": transact(c.Member(1)),
			"handler": func(e jobEdit) error { e.Counters = []string{e.Key}; _, err := editJob.Call(ctx, g, e); return err },
			"across":  func(e jobEdit) error { _, err := editJobAcross.Call(ctx, g, e); return err },
		}
		for way := range ways {
			for i, x := range cases {
				if x.stored != 0 {
					must(queue.Write(ctx, counter{Name: fmt.Sprint(way, i), N: x.stored}))
				}
			}
		}
		time.Sleep(2 * time.Second)
		for way, do := range ways {
			for i, x := range cases {
				key := fmt.Sprint(way, i)
				err := do(jobEdit{Key: key, Steps: x.steps, Counters: []string{"a" + key, "b" + key, key}})
				if x.steps == "now read" {
					time.Sleep(time.Second)
				}
				total, _ := totals.Read(ctx, key)
				if got := describeJob(t, g, key); !errors.Is(err, x.err) || got != x.want || (total.N == 1) != (x.err == nil) {
					t.Errorf("%s, %q: error %v, want %v; the job is %q, want %q; the counter is %d", way, x.steps, err, x.err, got, x.want, total.N)
				}
			}
		}
		if done := must(totals.Read(ctx, "done")); done.N != len(ways) {
			t.Errorf("%d jobs were made due and have run, want %d", done.N, len(ways))
		}
	})
}

// Of concurrent transactions on one delayed job, every move counts, and exactly one cancels it.
func TestConcurrentTransactionsOnADelayedJob(t *testing.T) {
	groupstest.RunBoth(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		c.Deploy(auctions)
		ctx, g := t.Context(), c.Dial()
		queue := counters(t, g, "jobs")
		must(queue.Write(ctx, counter{Name: "k", N: 1}))
		time.Sleep(time.Second)
		const callers = 12
		succeeded := func(steps string) int32 {
			var wg sync.WaitGroup
			var n atomic.Int32
			for i := range callers {
				wg.Go(func() {
					var err error
					switch e := (jobEdit{Key: "k", Steps: steps, Counters: []string{"k", "a", "b"}}); i % 3 {
					case 0:
						e.Counters = e.Counters[:1]
						_, err = editJob.Call(ctx, g, e)
					case 1:
						_, err = editJobAcross.Call(ctx, g, e)
					default:
						err = g.Transact(ctx, func(tx *grid.Tx) error { return e.run(tx, queue) })
					}
					if err == nil {
						n.Add(1)
					} else {
						wantError(t, err, grid.ErrNotFound)
					}
				})
			}
			wg.Wait()
			return n.Load()
		}
		if n, got := succeeded("tomorrow"), describeJob(t, g, "k"); n != callers || got != "waiting attempts=1 n=121 in=24" {
			t.Errorf("after %d moves the job is %q", n, got)
		}
		if n, total := succeeded("cancel"), must(counters(t, g, "counters").Read(ctx, "k")); n != 1 || total.N != callers+1 {
			t.Errorf("%d have cancelled the job, and %d transactions are committed", n, total.N)
		}
	})
}

// In a secured grid, moving a job takes the right to write to its queue, and cancelling it the right to take from it.
func TestMovingAJobInATransactionTakesRights(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, _ := accesstest.Open(t, grid.Config{})
		wantError(t, auctions().Deploy(t.Context(), g), nil)
		queue := counters(t, g, "jobs")
		must(queue.Write(t.Context(), counter{Name: "k", N: 1}))
		time.Sleep(time.Second)
		for i, x := range []struct {
			rule, steps, want string
			err               error
		}{
			{"read:jobs", "cancel", "waiting attempts=1 n=1 in=1", grid.ErrDenied},
			{"take:jobs", "tomorrow", "waiting attempts=1 n=1 in=1", grid.ErrDenied},
			{"write:jobs", "tomorrow", "waiting attempts=1 n=11 in=24", nil},
			{"take:jobs", "cancel", "gone", nil},
		} {
			token := accesstest.Add(t, g, fmt.Sprint("user", i), x.rule)
			ctx := access.With(t.Context(), must(g.Gate().Login(t.Context(), "", token, access.Origin{})))
			err := g.Transact(ctx, func(tx *grid.Tx) error { return jobEdit{Key: "k", Steps: x.steps}.run(tx, queue) })
			if got := describeJob(t, g, "k"); !errors.Is(err, x.err) || got != x.want {
				t.Errorf("%s with %s: error %v, and the job is %q", x.steps, x.rule, err, got)
			}
		}
	})
}
