package source

import "context"

// Estimator is a Source that can estimate the size of its tables faster than by Check.
type Estimator interface {
	// EstimateRows returns about how many rows a scan of each table has.
	EstimateRows(ctx context.Context) ([]int64, error)
}
