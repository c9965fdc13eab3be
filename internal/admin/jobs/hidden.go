package jobs

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
)

// hiddenPage is how many hidden jobs of a partition are read at a time.
const hiddenPage = 1024

// Hidden is a job that reads do not find. Due is zero unless it is waiting.
type Hidden struct {
	space.Entry
	Due time.Time
}

// EachHidden calls fn for the running and the waiting jobs, until it fails. The jobs are not of one moment, so one whose
// state changes meanwhile may come twice, or not at all.
func (q *Queue) EachHidden(ctx context.Context, fn func(*Hidden) error) error {
	parts := slices.Concat(q.parts(Selection{State: Running}), q.parts(Selection{State: Waiting}))
	if err := q.read(ctx, parts, nil); err != nil {
		return err
	}
	for _, p := range parts {
		for p.limit = hiddenPage; p.result.Count > 0; {
			if err := q.read(ctx, []*part{p}, nil); err != nil {
				return err
			}
			if len(p.result.Entries) == 0 {
				break
			}
			for _, e := range p.result.Entries {
				job := Hidden{Entry: e}
				if p.from = e.Order + 1; p.state == Waiting {
					job.Due = dueOf(&e, q.g.Wall())
				}
				if err := fn(&job); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// AddDueTimes completes entries that a snapshot has shown as claimed, and does not know the delays of. Each that is waiting
// now gets its due time and, if it is still the same version, the value with which it will return.
func (q *Queue) AddDueTimes(ctx context.Context, jobs []Hidden) error {
	for len(jobs) > 0 {
		b, some := q.g.NewBatch(), jobs[:min(len(jobs), space.MaxSearches)]
		for i := range some {
			b.Do(space.Op{Code: space.OpReadJobs, Space: q.def.ID, Key: some[i].Key, Target: uint64(space.JobDelayed)})
		}
		if err := q.g.Run(ctx, b); err != nil {
			return err
		}
		for i := range some {
			r, err := b.Result(i)
			if i > 0 && errors.Is(err, grid.ErrTooLarge) { // the reply is full, so the next batch begins here
				break
			}
			if err != nil {
				return err
			}
			if jobs = jobs[1:]; len(r.Entries) == 0 {
				continue
			}
			if some[i].Due = dueOf(&r.Entries[0], q.g.Wall()); r.Entries[0].Version == some[i].Version {
				some[i].Value = r.Entries[0].Value
			}
		}
	}
	return nil
}

// MayHide reports whether a space can have running or waiting jobs that this package manages. Entries of eventual
// spaces and of those with an archive cannot be claimed.
func MayHide(g *grid.Grid, def *space.Definition) bool {
	return Supported(g) && def.Mode != space.Eventual && !def.Archives()
}
