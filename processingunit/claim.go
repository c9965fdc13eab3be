package processingunit

import (
	"context"
	"errors"
	"fmt"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/jobstate"
	"github.com/spacegrid/spacegrid/internal/service/hosting"
)

// Claim adds workers that consume a space as a job queue, in every process that has the unit. The
// space must come from [Space].
//
// Entries with the same value in a field tagged group are processed one at a time. Tag that field
// "group,routing": Deploy rejects a group field in a space without a routing field, because a group
// would be spread over partitions.
//
// An entry that has used up its attempts moves to the space's dead-letter space, by default
// NAME-dead. A failed attempt is recorded in the entry's field _failure, which T never sees. An entry
// that does not decode into T is left for other versions of the program, and does not use up an attempt.
//
// A job whose process has died is retried alone: the process finishes the jobs of all its queues first, and
// starts no others meanwhile. So a job that crashes its process costs the others one attempt, and not all.
//
// Workers cannot claim from a space that archives at a memory limit or that a database owns, and an eviction policy
// deletes jobs. Deploy accepts such a space; the workers log a warning, and the grid raises the alarm queue-unfit.
func Claim[T any](u *Unit, jobs *grid.Space[T], work func(ctx context.Context, job *Job[T]) error, o WorkOptions) {
	u.addClaim(u.spaceName(jobs), o, func(claim *grid.Claim) (*jobCore, func(context.Context) error) {
		j := &Job[T]{Attempts: claim.Attempts, space: jobs}
		return &j.core, func(ctx context.Context) (err error) {
			if j.Value, err = decodeIn(jobs, claim.Entry); err != nil {
				return err
			}
			return work(ctx, j)
		}
	})
}

// addClaim is Claim without the type of the jobs. newJob returns the empty core of a job, and the code of its attempt.
func (u *Unit) addClaim(name string, given WorkOptions, newJob func(*grid.Claim) (*jobCore, func(context.Context) error)) {
	o := given.withDefaults()
	o.FinalRefusals = given.FinalRefusals
	u.add("claim", name, func() {
		u.instance.jobSpaces = append(u.instance.jobSpaces, name)
		u.setups = append(u.setups, func(ctx context.Context, g *grid.Grid) error { return prepareJobs(ctx, g, name, o.Attempts) })
		u.workers = append(u.workers, func(c *workerPool) {
			w := c.worker(hosting.Claim, name, o)
			w.fetch(name, func(claim *grid.Claim) (returned <-chan struct{}) {
				id := name + "/" + string(claim.Entry.Key)
				if w.postpone(claim) || w.retire(claim, id) {
					return nil
				}
				j, code := newJob(claim)
				j.id, j.g, j.claim = id, c.g, claim
				interruption := w.interruption(claim)
				if interruption == nil {
					return j.attempt(w, code)
				}
				j.interruption = []grid.ChangePart{grid.Set(jobstate.FailureField, interruption.Fields())}
				w.runAlone(claim, id, func() { returned = j.attempt(w, code) })
				return returned
			})
		})
	})
}

// prepareJobs checks that a space can keep its groups in order, and sets its limit on attempts and
// its dead-letter space.
func prepareJobs(ctx context.Context, g *grid.Grid, name string, attempts int) error {
	def, err := g.Describe(ctx, name)
	switch {
	case err != nil:
		return err
	case def.Group != "" && def.Routing == "":
		return &space.Error{
			Code: space.CodeInvalid, Detail: fmt.Sprintf("space %q cannot keep jobs with the same %s in order", name, def.Group),
			Hint: fmt.Sprintf("tag the field `grid:\"%s,group,routing\"`, and recreate the space", def.Group),
		}
	case def.MaxAttempts == attempts:
		return nil
	}
	a := grid.Alteration{MaxAttempts: &attempts}
	if def.DeadLetter == 0 {
		dead := space.Definition{Name: name + "-dead", Shape: def.Shape, Key: def.Key, KeyFields: def.KeyFields, Routing: def.Routing, Group: def.Group}
		if _, err := g.CreateSpace(ctx, dead); err != nil && !errors.Is(err, grid.ErrSpaceConflict) {
			return err
		}
		a.DeadLetter = &dead.Name
	}
	_, err = g.AlterSpace(ctx, name, a)
	return err
}
