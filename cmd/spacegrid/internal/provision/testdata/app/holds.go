package main

import (
	"context"
	"fmt"
	"os"
	"slices"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/processingunit"
)

// The versions of a struct whose field is renamed, and then removed.
type (
	firstHold struct {
		ID    string `grid:"id,key"`
		Seats int    `grid:"seats"`
	}
	undeclaredHold struct {
		ID    string `grid:"id,key"`
		Seats int    `grid:"tickets"`
	}
	renamedHold struct {
		ID    string `grid:"id,key"`
		Seats int    `grid:"tickets,was=seats"`
	}
	removedHold struct {
		_     struct{} `grid:",removed=tickets"`
		ID    string   `grid:"id,key"`
		Seats int      `grid:"-"`
	}
)

// addHolds declares the version that follows the flag --holds. The result rewrites an entry, and fails if that has lost its value.
func addHolds(u *processingunit.Unit) func(context.Context) error {
	switch at := slices.Index(os.Args, "--holds"); {
	case at < 0:
	case os.Args[at+1] == "first":
		return checkHold(u, func(h *firstHold) int { return h.Seats })
	case os.Args[at+1] == "undeclared":
		return checkHold(u, func(h *undeclaredHold) int { return h.Seats })
	case os.Args[at+1] == "renamed":
		return checkHold(u, func(h *renamedHold) int { return h.Seats })
	default:
		processingunit.Space[removedHold](u, "holds")
	}
	return func(context.Context) error { return nil }
}

func checkHold[T any](u *processingunit.Unit, seats func(*T) int) func(context.Context) error {
	holds := processingunit.Space[T](u, "holds")
	return func(ctx context.Context) error {
		h, err := holds.Read(ctx, "a")
		if err != nil || seats(&h) != 2 {
			return fmt.Errorf("the hold is %+v: %w", h, err)
		}
		_, err = holds.Write(ctx, h, grid.IfPresent())
		return err
	}
}
