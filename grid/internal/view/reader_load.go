package view

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
)

// loadPoll is the pause between two checks of [Set.Open] whether a reader has loaded the space.
const loadPoll = 100 * time.Millisecond

// readerLoad tracks the first load of a space that a reader fills from a database. Until that is
// complete, a missing entry may only be late, so reads fail as they do at the partitions.
type readerLoad struct {
	// reader is the number of the space's latest reader, and complete that of the latest one whose load
	// the view has. Both only grow.
	reader, complete atomic.Uint64

	mu   sync.Mutex
	next space.PartitionID // the partitions before it have completed the load
}

func (l *readerLoad) pending() bool { return l.reader.Load() > l.complete.Load() }

// begin notes the reader of a definition.
func (l *readerLoad) begin(def *space.Definition) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if def.Source.Number > l.reader.Load() {
		l.next = 0
		l.reader.Store(def.Source.Number)
	}
}

// advance moves the cursor of a reader's load to at least to, and returns it.
func (l *readerLoad) advance(reader uint64, to space.PartitionID) space.PartitionID {
	l.mu.Lock()
	defer l.mu.Unlock()
	if reader != l.reader.Load() {
		return to
	}
	l.next = max(l.next, to)
	return l.next
}

// checkReaderLoad fails with space.CodeLoading until the view has the reader's first load. It asks the
// first partition that was still loading, so a failing read costs one request.
func (v *View) checkReaderLoad(ctx context.Context) error {
	l := &v.load
	for l.pending() {
		reader := l.reader.Load()
		for p := l.advance(reader, 0); int(p) < len(v.parts); p = l.advance(reader, p+1) {
			switch loading, err := v.set.cfg.Cluster.Loading(ctx, v.def.ID, p); {
			case err != nil:
				return err
			case loading:
				return &space.Error{Code: space.CodeLoading, Detail: fmt.Sprintf("a reader is still loading space %q", v.def.Name), Hint: "try again later"}
			}
		}
		if err := v.Sync(ctx); err != nil {
			return err
		}
		l.mu.Lock()
		l.complete.Store(max(l.complete.Load(), reader))
		l.mu.Unlock()
	}
	return nil
}

// awaitReaderLoad blocks until checkReaderLoad succeeds.
func (v *View) awaitReaderLoad(ctx context.Context) error {
	for {
		err := v.checkReaderLoad(ctx)
		if !errors.Is(err, &space.Error{Code: space.CodeLoading}) {
			return err
		}
		select {
		case <-time.After(loadPoll):
		case <-ctx.Done():
			return fmt.Errorf("%w: %w", err, context.Cause(ctx))
		}
	}
}

// noteDefinition takes in a current definition of the space. It ends the view, and returns why, if the
// space can no longer have one.
func (v *View) noteDefinition(def *space.Definition) error {
	if err := checkWhole(def); err != nil {
		v.fail(err)
		return v.Err()
	}
	v.load.begin(def)
	return nil
}

// checkWhole refuses a space of which the partitions hold only a part in memory.
func checkWhole(def *space.Definition) error {
	switch {
	case def.Archives():
		return &space.Error{
			Code: space.CodeInvalid, Detail: fmt.Sprintf("space %q has a memory limit, and a view holds a space whole", def.Name),
			Hint: "lift the limit, or read the space directly",
		}
	case def.Source.OnMiss:
		return &space.Error{
			Code: space.CodeInvalid, Detail: fmt.Sprintf("the rows of space %q are loaded on a miss, and a view holds a space whole", def.Name),
			Hint: "have the reader load the whole table, or read the space directly",
		}
	}
	return nil
}
