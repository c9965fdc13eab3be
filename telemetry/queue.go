package telemetry

import (
	"context"
	"log/slog"
	"sync/atomic"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"

	"github.com/spacegrid/spacegrid/internal/network/tracing"
)

// spanQueue is the SDK's batch processor with a count of every span that is lost. That processor does not
// say what it drops, so spanQueue enforces the limit in front of it and observes the exports behind it.
type spanQueue struct {
	sdktrace.SpanProcessor

	limit   int64
	pending atomic.Int64 // spans that are queued or being exported
	// abort makes the current export and all later ones fail at once.
	abort   context.CancelFunc
	aborted context.Context
	log     *slog.Logger
	failing atomic.Bool // the last export has failed
}

func newSpanQueue(exporter sdktrace.SpanExporter, limit int, log *slog.Logger, options ...sdktrace.BatchSpanProcessorOption) *spanQueue {
	q := &spanQueue{limit: int64(limit), log: log}
	q.aborted, q.abort = context.WithCancel(context.Background())
	q.SpanProcessor = sdktrace.NewBatchSpanProcessor(countingExporter{exporter, q}, append(options, sdktrace.WithMaxQueueSize(limit))...)
	return q
}

// OnEnd implements sdktrace.SpanProcessor. It does not block.
func (q *spanQueue) OnEnd(span sdktrace.ReadOnlySpan) {
	if q.pending.Add(1) > q.limit {
		q.pending.Add(-1)
		tracing.Dropped.Add(1)
		return
	}
	q.SpanProcessor.OnEnd(span)
}

// countingExporter counts the spans that leave a spanQueue.
type countingExporter struct {
	sdktrace.SpanExporter
	queue *spanQueue
}

// ExportSpans implements sdktrace.SpanExporter. It logs only the first of a series of errors, and returns
// none, because the SDK would log each.
func (e countingExporter) ExportSpans(ctx context.Context, spans []sdktrace.ReadOnlySpan) error {
	q := e.queue
	defer q.pending.Add(-int64(len(spans)))
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(q.aborted, cancel)()
	if err := e.SpanExporter.ExportSpans(ctx, spans); err != nil {
		tracing.Dropped.Add(uint64(len(spans)))
		if !q.failing.Swap(true) {
			q.log.Warn("the collector does not take spans, so they are dropped; requests are not affected", "err", err)
		}
		return nil
	}
	tracing.Exported.Add(uint64(len(spans)))
	if q.failing.Swap(false) {
		q.log.Info("the collector takes spans again")
	}
	return nil
}
