package workload

import (
	"context"
	"errors"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
)

// runBatch runs the steps as a grid.Batch, the pipeline of Go programs.
func runBatch(ctx context.Context, g *grid.Grid, op *Op) error {
	b := g.NewBatch()
	if err := fillAndRun(ctx, g, b, op.Steps); err != nil {
		return err
	}
	return answerSteps(op, func(i int, s *ListStep) error {
		err := answerFromBatch(b, i, s)
		if s.Append == 0 && errors.Is(err, grid.ErrNotFound) {
			return nil // an empty list
		}
		return err
	})
}

// runAtomicBatch runs the steps as an atomic batch. A read of a list that does not exist yet
// aborts it, like any operation that fails.
func runAtomicBatch(ctx context.Context, g *grid.Grid, op *Op) error {
	b := g.NewAtomicBatch()
	if err := fillAndRun(ctx, g, b, op.Steps); err != nil {
		return err
	}
	var cause error
	err := answerSteps(op, func(i int, s *ListStep) error {
		err := answerFromBatch(b, i, s)
		if err != nil && !errors.Is(err, space.ErrAborted) {
			cause = err
		}
		return err
	})
	if cause != nil && errors.Is(err, space.ErrAborted) {
		return cause
	}
	return err
}

func fillAndRun(ctx context.Context, g *grid.Grid, b *grid.Batch, steps []ListStep) error {
	def, err := g.Describe(ctx, grid.DefaultSpace)
	if err != nil {
		return refusedf("describe: %w", err)
	}
	for _, s := range steps {
		if s.Append == 0 {
			b.Get(def.ID, []byte(s.Key))
			continue
		}
		b.Do(space.Op{
			Code: space.OpChange, Space: def.ID, Key: []byte(s.Key), Kind: space.KindBytes, Flags: space.FlagCreate | space.FlagReturn,
			Mutations: []space.Mutation{{Code: space.MutAppend, Arg: []byte(encodeElement(s.Append))}},
		})
	}
	return g.Run(ctx, b)
}

func answerFromBatch(b *grid.Batch, i int, s *ListStep) error {
	r, err := b.Result(i)
	if err != nil {
		return err
	}
	if len(r.Entries) != 1 {
		return unknownf("the result has %d entries", len(r.Entries))
	}
	s.succeed(string(r.Entries[0].Value))
	return nil
}
