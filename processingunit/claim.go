package processingunit

import (
	"context"
	"errors"
	"fmt"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/hosting"
)

// Claim adds workers that take the entries of a space as jobs, in every process that has the
// unit. Entries with the same value in a field tagged group are worked on one after the other.
// Tag it "group,routing": Deploy refuses groups in a space without a routing field, where they
// would be spread over partitions. The space comes from [Space].
//
// An entry that has used up its attempts moves to the space's dead letters: to NAME-dead,
// unless it has another space for them. An entry that does not fit T is left to other versions
// of the program, without using any.
func Claim[T any](u *Unit, jobs *grid.Space[T], work func(ctx context.Context, job *Job[T]) error, o WorkOptions) {
	name, o := u.spaceName(jobs), o.withDefaults()
	code := func(ctx context.Context, j *Job[T]) error {
		if err := decode(j.claim.Entry, &j.Value); err != nil {
			return err
		}
		return work(ctx, j)
	}
	u.add("claim", name, func() {
		u.setups = append(u.setups, func(ctx context.Context, g *grid.Grid) error { return prepareJobs(ctx, g, name, o.Attempts) })
		u.workers = append(u.workers, func(c *workerPool) {
			w := c.worker(hosting.Claim, name, o)
			w.fetch(name, func(claim *grid.Claim) {
				j := &Job[T]{Attempts: claim.Attempts, id: name + "/" + string(claim.Entry.Key), g: c.g, claim: claim}
				j.run(w, code)
			})
		})
	})
}

// prepareJobs checks that a space can keep its groups in order, and gives it its limit on
// attempts and a place for what exceeds it.
func prepareJobs(ctx context.Context, g *grid.Grid, name string, attempts int) error {
	def, err := g.Describe(ctx, name)
	switch {
	case err != nil:
		return err
	case def.Group != "" && def.Routing == "":
		return &space.Error{
			Code: space.CodeInvalid, Detail: fmt.Sprintf("space %q cannot keep jobs with the same %s in order", name, def.Group),
			Hint: fmt.Sprintf("tag the field `grid:\"%s,group,routing\"`, and create the space anew", def.Group),
		}
	case def.MaxAttempts == attempts:
		return nil
	}
	a := grid.Alteration{MaxAttempts: &attempts}
	if def.DeadLetter == 0 {
		dead := space.Definition{Name: name + "-dead", Shape: def.Shape, Key: def.Key, Routing: def.Routing, Group: def.Group}
		if _, err := g.CreateSpace(ctx, dead); err != nil && !errors.Is(err, grid.ErrSpaceConflict) {
			return err
		}
		a.DeadLetter = &dead.Name
	}
	_, err = g.AlterSpace(ctx, name, a)
	return err
}
