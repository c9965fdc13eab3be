package hosting

import (
	"context"
	"math"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
)

// KeepLease is the lease of a write in a port's transaction that keeps the lease of an entry which the
// transaction has read.
const KeepLease time.Duration = math.MinInt64

// The limits of a port's transaction. Its share in one partition must also fit into one command.
const (
	MaxPortTxnKeys  = 16384
	MaxPortTxnBytes = 16 << 20
)

// PortTxn describes a transaction that a port runs for its client, such as a script.
type PortTxn struct {
	// Likely are keys of Space that it will probably read. They are fetched together,
	// and validated only if it does read them.
	Likely [][]byte
	Space  space.ID
}

type portTxnKey struct{}

// WithPortTxn marks the context of a port's transaction, which has higher limits.
func WithPortTxn(ctx context.Context, t *PortTxn) context.Context {
	return context.WithValue(ctx, portTxnKey{}, t)
}

// PortTxnOf returns the argument of WithPortTxn, or nil.
func PortTxnOf(ctx context.Context) *PortTxn {
	t, _ := ctx.Value(portTxnKey{}).(*PortTxn)
	return t
}
