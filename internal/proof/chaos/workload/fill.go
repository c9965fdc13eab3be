package workload

import (
	"context"
	"errors"
	"math/rand/v2"
	"strconv"
	"sync"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
)

const (
	fillSpace   = "chaos-fill"
	fillClients = 4
	// fillEntries is how many entries each client has. Together they are more than a
	// store takes in one batch, so that it writes every value.
	fillEntries = 2048
	fillValue   = 4 << 10
	fillBatch   = 128
)

// Fill writes so many bytes, over and over into the same few entries, and then drops them.
// What a member keeps for use again, such as write buffers and old logs, has its full size
// afterwards.
func Fill(ctx context.Context, p Place, bytes int64) error {
	return prepare(ctx, p, func(ctx context.Context, g *grid.Grid) error {
		def, err := g.CreateSpace(ctx, space.Definition{Name: fillSpace})
		if err != nil {
			return err
		}
		ctx, cancel := context.WithCancelCause(ctx)
		defer cancel(nil)
		var clients sync.WaitGroup
		for n := range fillClients {
			clients.Go(func() {
				random := rand.NewChaCha8([32]byte{byte(n)})
				for at := 0; int64(at) < bytes/fillValue/fillClients && ctx.Err() == nil; at += fillBatch {
					if err := fill(ctx, g, def.ID, n*fillEntries+at%fillEntries, random); err != nil {
						cancel(err)
					}
				}
			})
		}
		clients.Wait()
		return errors.Join(context.Cause(ctx), g.DropSpace(ctx, fillSpace))
	})
}

// fill writes a batch of entries, numbered from the one at.
func fill(ctx context.Context, g *grid.Grid, id space.ID, at int, random *rand.ChaCha8) error {
	b := g.NewBatch()
	for i := range fillBatch {
		value := make([]byte, fillValue)
		_, _ = random.Read(value) // it never fails
		b.Do(space.Op{Code: space.OpWrite, Space: id, Key: strconv.AppendInt(nil, int64(at+i), 10), Value: value})
	}
	if err := g.Run(ctx, b); err != nil {
		return err
	}
	for i := range fillBatch {
		if _, err := b.Result(i); err != nil {
			return err
		}
	}
	return nil
}
