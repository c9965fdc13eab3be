package grid

import (
	"context"
	"fmt"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/internal/service/hosting"
)

// callService is Call and CallOnce without a key. An empty id is generated.
func (g *Grid) callService(ctx context.Context, id, unit, name string, request []byte) ([]byte, error) {
	if err := checkOutsideWrite(hosting.RunOf(ctx)); err != nil {
		return nil, fmt.Errorf("call of service %s of unit %s: %w", name, unit, err)
	}
	g.keepCurrent() // so that new members get calls too
	return g.callWithoutKey(ctx, id, unit, name, request)
}

// Lookup tells the member why a call without a key has found no service.
func (h *handlerRegistry) Lookup(unit, name string) (method, expected bool) {
	return h.find(&cluster.Invocation{Unit: unit, Handler: name}) != nil && !h.hasScatter(unit, name), h.host.Expected(unit)
}
