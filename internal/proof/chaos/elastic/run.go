package elastic

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/admin/manage"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/workload"
	"github.com/spacegrid/spacegrid/internal/status/scale"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

const (
	// patience bounds every wait for the cluster, and requestTime one request with its repeats.
	patience    = 30 * time.Minute
	requestTime = 30 * time.Second
	// The status is asked for after a tenth of the time waited so far, within these bounds: to
	// answer is work for every member, which they do not have while the quiet latency is measured.
	lookSoon = 250 * time.Millisecond
	lookLate = 2 * time.Second
	// maxSlowdown is how many times the quiet p99 that of a change may be.
	maxSlowdown = 3
)

// Config says what a run does.
type Config struct {
	Scene  string
	Folder string // for members and histories; it must exist
	// Member is the subcommand of this program that runs a member whose log goes through a Trap.
	Member   []string
	Bytes    int64         // that lie in the grid
	Rate     float64       // operations a second of the workloads, and as many on schedule
	CopyRate int64         // bytes a second that a member receives; 0: the grid's default
	Rounds   int           // how often each strike hits
	Quiet    time.Duration // how long nothing may happen at the end
	// Baseline is for how long the latency without a change is measured. With less than a step
	// takes, what the machine does now and then is found in the steps alone.
	Baseline time.Duration
	From     string // a released program
	Told     func(format string, args ...any)
}

// Result is what a run has found.
type Result struct {
	Scene     string `json:"scene"`
	Outcome   string `json:"outcome"`
	Requests  int    `json:"requests"`
	Failed    int    `json:"failed"`
	AckedLost int    `json:"acked_lost"`
	Steps     []Step `json:"steps"`
	// Figures are those of the scene alone.
	Figures    map[string]float64 `json:"figures,omitempty"`
	Complaints []string           `json:"complaints,omitempty"`
}

// Step is one part of a scene.
type Step struct {
	Name    string    `json:"name"`
	Began   time.Time `json:"began"`
	Seconds float64   `json:"seconds"`
	Bytes   int64     `json:"bytes"` // of snapshots and partitions that members have received
	Moved   uint64    `json:"moved"`
	P99     float64   `json:"p99_ms"`
	Worst   float64   `json:"worst_ms"`
	// Of the Timed requests, Disturbed fell into seconds in which the host kept back much of the
	// processors. P99Undisturbed is that of the others.
	Timed          int     `json:"timed"`
	Disturbed      int     `json:"disturbed"`
	P99Undisturbed float64 `json:"p99_undisturbed_ms"`
}

// scene is a story for a cluster of so many members at first and at most.
type scene struct {
	first, most int
	play        func(*run, context.Context) error
}

var scenes = map[string]scene{
	"grow": {3, 5, (*run).grow}, "loss": {4, 4, (*run).loss}, "strikes": {3, 3, (*run).strikes},
	"restarts": {3, 3, (*run).restarts}, "released": {3, 5, (*run).released}, "throughput": {3, 6, (*run).throughput},
}

// Scenes returns the names that Config.Scene may have.
func Scenes() []string { return slices.Sorted(maps.Keys(scenes)) }

type run struct {
	Config
	result   Result
	lab      *lab.Lab
	g        *grid.Grid
	schedule schedule
	received map[int]int64 // by process
}

// Run plays a scene. An error says that it could not begin.
func Run(ctx context.Context, c Config) (_ *Result, err error) {
	sc := scenes[c.Scene]
	r := &run{Config: c, received: map[int]int64{}, result: Result{Scene: c.Scene, Outcome: workload.Passed, Figures: map[string]float64{}}}
	flags := []string{"--expect", strconv.Itoa(sc.first), "--trap", r.trap()}
	if c.Scene == "released" {
		flags = append(flags, "--partitions", "20") // so that the moves fit into releasedTime
	}
	// Clients at the doors do not repeat, so there are doors only where their members stay.
	r.lab, err = lab.Open(ctx, lab.Config{
		Folder: c.Folder, Members: sc.most, DiskBytes: -1, Doors: c.Scene == "grow", Command: c.Member,
		Flags: flags,
	})
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, r.lab.End()) }()
	if err := start(r.lab.All()[:sc.first]...); err != nil {
		return nil, err
	}
	dialing, cancel := context.WithTimeout(ctx, requestTime)
	defer cancel()
	if r.g, err = r.lab.Connect(dialing); err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, r.g.Close()) }()
	settings := scale.Settings{Groups: scale.PreferOne, GrowAfter: "2s", ShrinkAfter: "2s", CopyRate: c.CopyRate}
	if c.Scene != "grow" { // which splits and merges the one group of a new grid; the others need several throughout
		settings.Groups = scale.Auto
	}
	configure := func(ctx context.Context) error { return inOrder(ctx, r.set(settings), r.settled(sc.first)) }
	err = inOrder(ctx, r.settled(sc.first), configure, r.fill,
		func(ctx context.Context) error { return sc.play(r, ctx) }, r.readBack)
	if err != nil {
		r.complainf("%v", err)
	}
	if r.result.Failed+r.result.AckedLost+len(r.result.Complaints) > 0 {
		r.result.Outcome = workload.Failed
	}
	return &r.result, nil
}

// act is something that a scene does or waits for.
type act = func(context.Context) error

func inOrder(ctx context.Context, acts ...act) error {
	for _, do := range acts {
		if err := do(ctx); err != nil {
			return err
		}
	}
	return nil
}

func start(members ...*lab.Member) (err error) {
	for _, m := range members {
		err = errors.Join(err, m.Start())
	}
	return err
}

func rest(d time.Duration) act {
	return func(ctx context.Context) error {
		select {
		case <-ctx.Done():
		case <-time.After(d):
		}
		return ctx.Err()
	}
}

func (r *run) complainf(format string, args ...any) {
	r.result.Complaints = append(r.result.Complaints, fmt.Sprintf(format, args...))
}

func (r *run) set(s scale.Settings) act {
	return func(ctx context.Context) error { return manage.Set(ctx, r.g, s) }
}

// await returns the first status that is as wanted.
func (r *run) await(ctx context.Context, what string, wanted func(*scale.Status) bool) (*scale.Status, error) {
	for began := time.Now(); ; {
		s, err := manage.Status(ctx, r.g)
		if err == nil {
			for _, m := range s.Members {
				pid := r.member(m.Name).PID()
				r.received[pid] = max(r.received[pid], m.Received)
			}
			if wanted(s) {
				return s, nil
			}
		}
		if time.Since(began) > patience || !backoff.Pause(ctx, min(max(lookSoon, time.Since(began)/10), lookLate)) {
			return nil, errors.Join(fmt.Errorf("still not: %s: %+v", what, s), err)
		}
	}
}

func (r *run) status(ctx context.Context) (*scale.Status, error) {
	return r.await(ctx, "a member answers", func(*scale.Status) bool { return true })
}

func (r *run) member(name string) *lab.Member {
	return r.lab.Member(slices.IndexFunc(r.lab.All(), func(m *lab.Member) bool { return m.Name() == name }))
}

func (r *run) settled(members int) act {
	return func(ctx context.Context) error {
		_, err := r.await(ctx, fmt.Sprint("settled with members: ", members), func(s *scale.Status) bool { return s.Settled && len(s.Members) == members })
		return err
	}
}

func (r *run) copied() (all int64) {
	for _, n := range r.received {
		all += n
	}
	return all
}

// step measures some acts.
func (r *run) step(name string, acts ...act) act {
	return func(ctx context.Context) error {
		before, err := r.status(ctx)
		if err != nil {
			return err
		}
		began, copied := time.Now(), r.copied()
		r.schedule.measure(&Step{})
		if err := inOrder(ctx, acts...); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		st := Step{Name: name, Began: began.UTC(), Seconds: time.Since(began).Round(100 * time.Millisecond).Seconds()}
		r.schedule.measure(&st)
		after, err := r.status(ctx)
		if err != nil {
			return err
		}
		st.Bytes, st.Moved = r.copied()-copied, after.Moved-min(before.Moved, after.Moved)
		r.result.Steps = append(r.result.Steps, st)
		latencies := ""
		if st.Timed > 0 {
			latencies = fmt.Sprintf("  p99 %6.1f ms  worst %7.1f ms", st.P99, st.Worst)
		}
		r.Told("%-22s %6.1f s  %5d MiB copied  %3d partitions moved%s", name, st.Seconds, st.Bytes>>20, st.Moved, latencies)
		if st.Disturbed > 0 {
			r.Told("%-22s p99 %.1f ms without %d of %d requests, in whose seconds the host kept back a fifth of the processors", "", st.P99Undisturbed, st.Disturbed, st.Timed)
		}
		return nil
	}
}
