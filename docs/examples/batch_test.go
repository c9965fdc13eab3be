package examples

import (
	"context"
	"fmt"

	"github.com/spacegrid/spacegrid/grid"
)

// A read in a batch sees the writes that were added before it.
func Example_batch() {
	inNewGrid(func(ctx context.Context, g *grid.Grid, _ *grid.Space[Seat]) error {
		def, err := g.Describe(ctx, grid.DefaultSpace)
		if err != nil {
			return err
		}
		b := g.NewBatch()
		write := b.Set(def.ID, []byte("greeting"), []byte("hello"))
		read := b.Get(def.ID, []byte("greeting"))
		if err := g.Run(ctx, b); err != nil {
			return err
		}
		if _, err := b.Result(write); err != nil {
			return err
		}
		entry, err := b.Entry(read)
		fmt.Printf("%s\n", entry.Value)
		return err
	})
	// Output: hello
}
