package sale

import (
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/processingunit"
)

// This file has what older releases lack. To build against one, replace that.

// config returns the unit's settings.
func config() processingunit.Config {
	return processingunit.Config{MethodsOnWorkers: true}
}

// drawID returns the id of an order whose request has none.
func drawID(tx *grid.Tx) string { return tx.NewUUID() }
