package main

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/server/sinkkinds"
)

// sinkStartTimeout bounds how long sink add and sink alter wait for a sink to start.
const sinkStartTimeout = 3 * time.Second

// reportSinkStart waits until a sink with new settings has caught up or failed, at most for
// sinkStartTimeout, and prints its warnings and failures. The settings are in force either
// way, so nothing here is an error.
func (a *app) reportSinkStart(ctx context.Context, g *grid.Grid, sink string) {
	if !slices.ContainsFunc(g.Sinks(), func(d grid.SinkDefinition) bool { return d.Name == sink && !d.Paused && sinkkinds.Known(d.Kind) }) {
		return
	}
	starting, cancel := context.WithTimeout(ctx, sinkStartTimeout)
	var flushing sync.WaitGroup
	defer flushing.Wait()
	defer cancel()
	flushed := make(chan error, 1)
	flushing.Go(func() { flushed <- g.FlushSink(starting, sink) })
	poll := time.NewTicker(askAgain)
	defer poll.Stop()
	for waiting := true; waiting; {
		select {
		case err := <-flushed:
			if err == nil {
				a.warnOfSink(starting, g, sink)
				return
			}
			waiting = false
		case <-poll.C:
			l := lineOf(starting, g, sink)
			waiting = l == nil || !l.blocked()
		}
	}
	late, cancelLate := context.WithTimeout(ctx, askLate)
	defer cancelLate()
	switch l := lineOf(late, g, sink); {
	case l == nil:
	case l.blocked():
		a.warnAll(sink, l.advice())
	default:
		a.warnAll(sink, l.warnings)
	}
}

// blocked reports whether a sink fails as a whole, or has stopped partitions.
func (l *sinkLine) blocked() bool { return l.stopped > 0 || l.breaker != breakers[0] }
