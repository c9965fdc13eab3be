package assembly

import (
	"context"
	"time"

	"github.com/spacegrid/spacegrid/datapump"
)

const (
	// verifyTimeout bounds the check of a sink's watermarks. After it the pump fences the
	// sink, which reports the failure in its status.
	verifyTimeout = 5 * time.Second
	// recountTimeout bounds how long a flush waits for a count of foreign rows.
	recountTimeout = 2 * time.Second
)

// watermarkVerifier is a sink whose data can go back in time unnoticed, as a database does
// that is restored from a backup.
type watermarkVerifier interface {
	VerifyWatermarks(ctx context.Context, marks []datapump.Watermark) error
}

// foreignRowCounter is a sink whose tables may have rows that others wrote.
type foreignRowCounter interface {
	CountForeignRows(ctx context.Context)
	ForeignRowWarnings() []string
}

// flush waits until a pump's sink has everything. The pump's watermarks are a cache of the
// sink's, so they are verified first; if that fails, every partition is fenced again. Other
// sinks are not fenced: those that keep no watermark would get changes twice.
func (s *sinks) flush(ctx context.Context, pump *datapump.Pump) error {
	marks := pump.Watermarks()
	if v, ok := s.sinkOf(pump).(watermarkVerifier); ok && len(marks) > 0 {
		ctx, cancel := context.WithTimeout(ctx, verifyTimeout)
		defer cancel()
		if v.VerifyWatermarks(ctx, marks) != nil {
			pump.Refence()
		}
	}
	if err := pump.Flush(ctx); err != nil {
		return err
	}
	if c, ok := s.sinkOf(pump).(foreignRowCounter); ok {
		limit := recountTimeout
		if deadline, ok := ctx.Deadline(); ok {
			limit = min(limit, time.Until(deadline)/2) // a slow count must not fail the flush
		}
		ctx, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		c.CountForeignRows(ctx)
	}
	return nil
}

// sinkOf returns the external sink that a pump feeds, or nil if that is not open.
func (s *sinks) sinkOf(pump *datapump.Pump) datapump.Sink {
	for _, x := range *s.fed.Load() {
		if x.pump == pump {
			return x.sink.opened()
		}
	}
	return nil
}
