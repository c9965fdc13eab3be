package lab

import (
	"context"

	"github.com/spacegrid/spacegrid/internal/sys/ports"
)

// FreePorts returns loopback addresses for members: see [ports.Free].
func FreePorts(ctx context.Context, n int) ([]string, error) { return ports.Free(ctx, n) }
