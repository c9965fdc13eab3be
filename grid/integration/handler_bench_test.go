package integration_test

import (
	"errors"
	"testing"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/service/hosting"
)

// boundedFunc is a handler with bounds.
type boundedFunc struct {
	serveFunc
	bounds hosting.Bounds
}

func (h boundedFunc) Bounds() hosting.Bounds { return h.bounds }

// BenchmarkIncrement reads and writes one entry in each kind of transaction. It has one caller and one member in
// memory, so its allocations are the same in every run.
func BenchmarkIncrement(b *testing.B) {
	ctx := b.Context()
	g, err := grid.Open(ctx, grid.Config{Partitions: 16})
	if err != nil {
		b.Fatal(err)
	}
	defer g.Close()
	purses, err := grid.OpenSpace[purse](ctx, g, "purses")
	if err != nil {
		b.Fatal(err)
	}
	increment := func(tx *grid.Tx) error {
		p, err := purses.In(tx).Read("ann")
		if err != nil {
			return err
		}
		p.Coins++
		return purses.In(tx).Write(p)
	}
	serve := serveFunc(func(tx *grid.Txn) ([]byte, error) { return nil, increment(tx.Tx) })
	_, err = purses.Write(ctx, purse{"ann", 0})
	err = errors.Join(err, g.Handle("unit", "local", serve), g.Handle("unit", "across", boundedFunc{serve, hosting.Bounds{Across: true}}))
	if err != nil {
		b.Fatal(err)
	}
	call := func(handler string) error {
		_, err := g.Call(ctx, "unit", handler, []byte("ann"), nil)
		return err
	}
	for _, kind := range []struct {
		name string
		run  func() error
	}{
		{"transact", func() error { return g.Transact(ctx, increment) }},
		{"handler", func() error { return call("local") }},
		{"across", func() error { return call("across") }},
	} {
		b.Run(kind.name, func(b *testing.B) {
			for b.Loop() {
				if err := kind.run(); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
