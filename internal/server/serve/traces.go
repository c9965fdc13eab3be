package serve

import (
	"context"
	"log/slog"

	"github.com/spacegrid/spacegrid/telemetry"
)

// startTraces sends traces if the environment names a collector. A mistake there does not keep the process
// from serving: platforms set OTEL_* variables for all their containers.
func (p *Process) startTraces(ctx context.Context, log *slog.Logger) (stop func()) {
	stop, err := telemetry.Start(ctx, telemetry.Config{Instance: p.Config.Name, Logger: log})
	if err != nil {
		log.Warn("no traces are sent", "err", err)
	}
	return stop
}
