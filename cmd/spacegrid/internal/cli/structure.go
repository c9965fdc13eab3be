package cli

import (
	"context"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
	"github.com/spacegrid/spacegrid/internal/entry/structop"
)

// StructureOp returns the operation for a request on the structure under a key.
func StructureOp(id space.ID, key []byte, req structure.Request) space.Op {
	op := structop.Op(key, req)
	op.Space = id
	return op
}

// RunOne runs one operation.
func RunOne(ctx context.Context, g *grid.Grid, add func(*grid.Batch) int) (space.Result, error) {
	b := g.NewBatch()
	at := add(b)
	if err := g.Run(ctx, b); err != nil {
		return space.Result{}, err
	}
	return b.Result(at)
}

// ReadStructure runs a read on the structure under a key.
func ReadStructure(ctx context.Context, g *grid.Grid, id space.ID, key []byte, req structure.Request) (structure.Result, error) {
	r, err := RunOne(ctx, g, func(b *grid.Batch) int { return b.Do(StructureOp(id, key, req)) })
	if err != nil {
		return structure.Result{}, err
	}
	return structop.Result(req, &r)
}
