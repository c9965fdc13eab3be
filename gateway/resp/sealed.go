package resp

import (
	"context"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/sys/seal"
)

// siteSealed reports whether the grid's site refuses requests.
func siteSealed(g *grid.Grid) bool {
	if node := g.Node(); node != nil {
		return node.Monitor().Seal.State().Refusal(seal.Request) != nil
	}
	return seal.ParseSite(engine.Router(g).State().Backups()).Seal.Phase.Sealed()
}

// cancelWhenReplaced ends a wait with the refusal of a replaced site, at which nothing will arrive any more. A port that serves a
// remote grid goes on waiting, since it follows the primary.
func cancelWhenReplaced(g *grid.Grid, cancel context.CancelCauseFunc) (stop func() bool) {
	node := g.Node()
	if node == nil {
		return func() bool { return true }
	}
	replaced := node.Monitor().Seal.Replaced()
	return context.AfterFunc(replaced, func() { cancel(context.Cause(replaced)) })
}
