package grid

import (
	"context"

	"github.com/spacegrid/spacegrid/grid/internal/constraint"
	"github.com/spacegrid/spacegrid/grid/internal/constraint/verifier"
	"github.com/spacegrid/spacegrid/internal/connect/connector"
	"github.com/spacegrid/spacegrid/internal/sys/seal"
)

// offerVerifier offers the member as a host of the background work of constraints.
func (g *Grid) offerVerifier() {
	v := &verifier.Verifier{
		Router: g.unguarded, Count: g.CountAll, Log: g.log,
		Transact: func(ctx context.Context, f func(constraint.Txn) error) error {
			return g.Transact(ctx, func(tx *Tx) error { return f(checkedTx{tx}) })
		},
	}
	g.node.Connectors().Register(func() []connector.Connector {
		if g.seal.State().Refusal(seal.Request) != nil {
			return nil // a sealed site takes no writes
		}
		return v.Connectors()
	})
}
