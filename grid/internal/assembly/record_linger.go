package assembly

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/writer"
)

// A batch costs a member's store a sync, and for each partition in it a watermark and the record of each changed space,
// which holds the definition. For tables that is more than the rows of 100 ms. So a busy member writes fewer and larger
// batches, if its raft logs are on disk: only those make a write durable then.

const (
	// maxStoreLinger bounds how far a busy member's store lags, and with it what is lost if every raft log is.
	maxStoreLinger = 500 * time.Millisecond
	// busyChanges is the number of changes per second from which a member is busy.
	busyChanges = 1000
)

// storeLoad is what a store has been given within some time.
type storeLoad struct {
	changes, bytes int
	within         time.Duration
}

// linger returns how long the next batch may gather, if it has room for so many changes. It is to end up three quarters
// full at most, so the backlog grows no larger than with the shortest linger at the highest rate.
func (l storeLoad) linger(room int) time.Duration {
	if l.changes == 0 || float64(l.changes) < busyChanges*l.within.Seconds() {
		return writer.Linger
	}
	filled := max(float64(l.changes)/float64(room), float64(l.bytes)/storeBatchBytes)
	return min(max(time.Duration(float64(l.within)*0.75/filled), writer.Linger), maxStoreLinger)
}

// lingeringWriter is the sink of a member's own store. It adapts the pump's linger to the load.
type lingeringWriter struct {
	*writer.Writer
	room    int                        // changes in a batch
	durable func(context.Context) bool // the raft logs are on disk

	linger atomic.Int64 // a time.Duration
	mu     struct {
		sync.Mutex
		load  storeLoad // since the linger was last chosen
		since time.Time
	}
}

// CurrentLinger replaces the pump's Config.Linger.
func (w *lingeringWriter) CurrentLinger() time.Duration {
	return max(time.Duration(w.linger.Load()), writer.Linger)
}

// Apply implements datapump.Sink.
func (w *lingeringWriter) Apply(ctx context.Context, b *datapump.Batch) error {
	w.adapt(ctx, b)
	return w.Writer.Apply(ctx, b)
}

// adapt counts a batch, and chooses the linger anew whenever the present one has passed.
func (w *lingeringWriter) adapt(ctx context.Context, b *datapump.Batch) {
	w.mu.Lock()
	defer w.mu.Unlock()
	load := &w.mu.load
	for i := range b.Sections {
		for j := range b.Sections[i].Changes {
			c := &b.Sections[i].Changes[j]
			load.changes, load.bytes = load.changes+1, load.bytes+len(c.Key)+len(c.Value)+len(c.Before)+len(c.Element)+len(c.Extra)
		}
	}
	load.within = time.Since(w.mu.since)
	if load.within < w.CurrentLinger() {
		return
	}

	linger := load.linger(w.room)
	if linger > writer.Linger && !w.durable(ctx) {
		linger = writer.Linger
	}
	w.linger.Store(int64(linger))
	w.mu.load, w.mu.since = storeLoad{}, time.Now()
}
