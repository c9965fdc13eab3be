package grid

import (
	"context"

	"github.com/spacegrid/spacegrid/grid/internal/handle"
	"github.com/spacegrid/spacegrid/grid/internal/typed"
	"github.com/spacegrid/spacegrid/grid/space"
)

// initHandle connects the operations that package client shares to the finished router.
func (g *Grid) initHandle() {
	g.host.EncodeError, g.host.KeepLocalView = g.encodeError, g.keepLocalView
	g.handle = handle.Handle{
		Router: g.router, Snapshots: g.snapshots, Closed: &g.closed, Host: &g.host, Log: g.log,
		Secured: g.gate != nil, Embedded: g.node != nil, Seal: g.seal,
	}
}

// Short names for what most files of this package use of packages typed and handle.

func entryOf(e space.Entry) Entry { return typed.EntryOf(e) }

func filterFor(def *space.Definition, f Filter) (template, condition []byte, err error) {
	return typed.FilterFor(def, f)
}

func noSpace(name string) error { return handle.NoSpace(name) }

func (g *Grid) needLevel(ctx context.Context, level space.Level, what string) error {
	return g.handle.NeedLevel(ctx, level, what)
}
