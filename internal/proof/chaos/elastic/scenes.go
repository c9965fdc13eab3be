package elastic

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spacegrid/spacegrid/internal/admin/manage"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/workload"
	"github.com/spacegrid/spacegrid/internal/status/scale"
)

const (
	// warmUp passes under load before the quiet latency is measured.
	warmUp = 10 * time.Second
	// stillTime is how long no table and no snapshot must be written for members to be at rest.
	stillTime = 3 * time.Second
	// survival is how long the load goes on after a second kill.
	survival = 15 * time.Second
	restarts = 10
	// releasedTime is how long clients of a release work. The changes have to fit into it.
	releasedTime = time.Minute
)

// grow goes from three members to five, four and three, one of them new, and starts those cold.
func (r *run) grow(ctx context.Context) error {
	first := r.g.Router().State().Table
	spread := func(ctx context.Context) error {
		s, err := r.await(ctx, "each member leads a group", func(s *scale.Status) bool {
			return !slices.ContainsFunc(s.Members, func(m scale.Member) bool { return len(m.Leads) == 0 })
		})
		if err = errors.Join(err, r.g.Router().Agree(ctx)); err != nil {
			return err
		}
		changed := 0
		for p, g := range r.g.Router().State().Table {
			if g != first[p] {
				changed++
			}
		}
		if r.result.Figures["partitions_changed"] = float64(changed); 3*changed < len(first) {
			r.complainf("%d of %d partitions have changed their group: %+v", changed, len(first), s.Groups)
		}
		return nil
	}
	err := inOrder(ctx, r.atRest, r.loaded(rest(warmUp), r.step("quiet", rest(r.Baseline)),
		r.step("3 to 5", r.join(3, 4), r.settled(5)), spread, r.atRest,
		r.step("quiet with 5", rest(r.Baseline)),
		r.step("5 to 4", r.leave(4), r.settled(4)),
		r.step("4 to 3", r.leave(2), r.settled(3))))
	if err != nil {
		return err
	}
	r.compareLatencies()
	// Not under load: they are on the disk of those who stay, as they would not be elsewhere.
	if err := errors.Join(os.RemoveAll(r.lab.Member(4).Dir()), os.RemoveAll(r.lab.Member(2).Dir())); err != nil {
		return err
	}
	return inOrder(ctx, r.quiet, r.step("cold start", r.coldStart, r.settled(3)))
}

// compareLatencies holds each step against the quiet one. The least of all counts as quiet: a
// baseline that something has slowed would let anything pass.
func (r *run) compareLatencies() {
	steps := slices.DeleteFunc(slices.Clone(r.result.Steps), func(st Step) bool { return 2*st.Disturbed >= st.Timed })
	if len(steps) < len(r.result.Steps) {
		r.result.Outcome = workload.Undecided
		r.Told("the host has disturbed most of a step: run it again")
	}
	quiet := math.Inf(1)
	for _, st := range steps {
		quiet = min(quiet, st.P99Undisturbed)
	}
	for _, st := range steps {
		if st.P99Undisturbed > maxSlowdown*quiet {
			r.complainf("%s: the p99 is %.1f times the quiet one", st.Name, st.P99Undisturbed/quiet)
		}
	}
}

// atRest waits until the members have finished what the filling or copies have left them to do.
func (r *run) atRest(ctx context.Context) error {
	for began, before := time.Now(), int64(-1); time.Since(began) < patience; {
		var now int64
		for _, m := range r.running() {
			now += bulkBytes(m.Dir())
		}
		if now == before {
			return nil
		}
		before = now
		if err := rest(stillTime)(ctx); err != nil {
			return err
		}
	}
	return errors.New("the members go on writing tables or snapshots")
}

// bulkBytes returns the size of the tables and snapshots in a folder.
func bulkBytes(dir string) (bytes int64) {
	_ = filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
		if err == nil && slices.Contains([]string{".sst", ".snap", ".tmp"}, filepath.Ext(path)) {
			bytes += info.Size()
		}
		return nil // files come and go
	})
	return bytes
}

func (r *run) join(members ...int) act {
	return func(context.Context) (err error) {
		for _, i := range members {
			err = errors.Join(err, r.lab.Member(i).Start())
		}
		return err
	}
}

// leave lets a member leave, and waits for the end of its process.
func (r *run) leave(i int) act {
	return func(ctx context.Context) error {
		m := r.lab.Member(i)
		if err := manage.Member(ctx, r.g, manage.Leave, m.Name(), false); err != nil {
			return err
		}
		if _, err := r.await(ctx, m.Name()+" has ended", func(*scale.Status) bool { return !m.Running() }); err != nil {
			return err
		}
		return m.Process().Err()
	}
}

func (r *run) running() []*lab.Member {
	return slices.DeleteFunc(slices.Clone(r.lab.All()), func(m *lab.Member) bool { return !m.Running() })
}

func (r *run) coldStart(context.Context) error {
	members := r.running()
	err := r.lab.StopAll()
	for _, m := range members {
		err = errors.Join(err, os.RemoveAll(m.LogDir()))
	}
	return errors.Join(err, start(members...))
}

func (r *run) kill(i int) act {
	return func(context.Context) error {
		r.lab.Member(i).Kill()
		return nil
	}
}

// loss kills one of four for good, waits until the cluster has mended itself, and kills another.
func (r *run) loss(ctx context.Context) error {
	until := func(what string, wanted func(*scale.Status) bool) act {
		return func(ctx context.Context) error {
			_, err := r.await(ctx, what, wanted)
			return err
		}
	}
	return inOrder(ctx, r.set(scale.Settings{LostAfter: "10s", ShrinkAfter: "1h"}), r.loaded(
		r.step("until declared lost", r.kill(2), until("m3 is lost", func(s *scale.Status) bool { return s.Members[2].State == scale.Lost })),
		r.step("until all copies", until("all copies are there", func(s *scale.Status) bool { return s.DoneWith("m3") })),
		r.step("a second one is killed", r.kill(3), rest(survival))), r.quiet)
}

// restarts stops or kills one of three again and again.
func (r *run) restarts(ctx context.Context) error {
	var acts []act
	for range restarts / 2 {
		for _, end := range []act{r.kill(2), func(context.Context) error { return r.lab.Member(2).Stop() }} {
			acts = append(acts, end, rest(4*time.Second), r.join(2), r.settled(3))
		}
	}
	if err := r.loaded(r.step("ten restarts", acts...))(ctx); err != nil {
		return err
	}
	if st := r.result.Steps[0]; st.Bytes > 0 || st.Moved > 0 {
		r.complainf("%d bytes were copied beyond the log", st.Bytes)
	}
	return r.quiet(ctx)
}

// released has clients of a release work while there come to be more groups than they can read,
// and then fewer than they know.
func (r *run) released(ctx context.Context) error {
	var clients []*lab.Process
	for _, w := range workload.Portable() {
		p, err := r.lab.Start("client-"+w.Name(), r.From, "chaos", "probe", "--addr", strings.Join(r.lab.Addrs()[:2], ","),
			"--workload", w.Name(), "--clients", "4", "--rate", fmt.Sprint(r.Rate/float64(len(workload.Portable()))), "--time", releasedTime.String(), "--out", r.history(w))
		if err != nil {
			return err
		}
		clients = append(clients, p)
	}
	began := time.Now()
	err := inOrder(ctx, rest(3*time.Second),
		r.step("to 10 groups", r.join(3, 4), r.set(scale.Settings{Groups: "10"}), r.settled(5)),
		r.step("to 2 groups", r.set(scale.Settings{Groups: "2"}), r.settled(5)))
	if time.Since(began) > releasedTime {
		r.result.Outcome = workload.Undecided
	}
	for _, p := range clients {
		_, failed := p.Output(ctx)
		err = errors.Join(err, failed)
	}
	return errors.Join(err, r.judge(ctx))
}

// memberStatus is what a member says of itself.
type memberStatus struct {
	Version uint64 `json:"version"`
	Bytes   int64  `json:"bytes"`
	Groups  []struct {
		Group   int    `json:"group"`
		Term    uint64 `json:"term"`
		Serving bool   `json:"serving"`
	} `json:"groups"`
}

// quiet demands that nothing is decided, nobody is elected and nothing grows for a while.
func (r *run) quiet(ctx context.Context) error {
	if r.Quiet == 0 {
		return nil
	}
	grown := map[string]float64{}
	count := func(sign float64) act {
		return func(ctx context.Context) error {
			for _, m := range r.running() {
				var s memberStatus
				if err := m.Ask(ctx, "status", &s); err != nil {
					return err
				}
				grown["quiet_decisions"] += sign * float64(s.Version)
				grown["quiet_memory_bytes"] += sign * float64(s.Bytes)
				for _, g := range s.Groups {
					grown["quiet_elections"] += sign * float64(g.Term)
				}
			}
			return nil
		}
	}
	if err := r.step("left alone", count(-1), rest(r.Quiet), count(1))(ctx); err != nil {
		return err
	}
	for what, by := range grown {
		if r.result.Figures[what] = by; by > 0 {
			r.complainf("%s: %v", what, by)
		}
	}
	return nil
}
