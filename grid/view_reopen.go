package grid

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/internal/service/hosting"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

// reopenEvery is the pause between two attempts to open a view that has ended.
const reopenEvery = time.Second

// viewKeeper opens the view of a unit again after it has ended, because the unit's code holds one View for as long as
// its process lives. Each opening is an ordinary view, and every call is served by the one that is current when it
// begins. The keeper never creates the space: whoever dropped it may be about to create it with other settings.
type viewKeeper struct {
	current atomic.Pointer[viewCore]
	open    func(context.Context) (*viewCore, error)
	report  func(error) // see hosting.WithReopening

	closing context.Context // ends with View.Close
	close   context.CancelFunc
	done    chan struct{} // closed when run has returned
}

// keptOpen calls open. If ctx asks for that, the result is opened again whenever it has ended.
func keptOpen(ctx context.Context, open func(context.Context) (*viewCore, error)) (*viewCore, error) {
	v, err := open(ctx)
	report := hosting.Reopening(ctx)
	if err != nil || report == nil {
		return v, err
	}
	k := &viewKeeper{open: open, report: report, done: make(chan struct{})}
	k.closing, k.close = context.WithCancel(context.Background())
	v.kept = true
	k.current.Store(v)
	if !v.space.g.views.Go(k.run) {
		k.close()
		return v, nil // the grid is closed, and so is the view
	}
	return &viewCore{keeper: k}, nil
}

// now returns the opening that serves a call.
func (v *viewCore) now() *viewCore {
	if v.keeper == nil {
		return v
	}
	return v.keeper.current.Load()
}

// run reopens the view until it or the grid is closed. A view that has outgrown its limit stays closed, or it would be
// loaded over and over.
func (k *viewKeeper) run(ctx context.Context) {
	defer close(k.done)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(k.closing, cancel)()
	for {
		ended := k.current.Load()
		select {
		case <-ended.view.Done():
		case <-ctx.Done():
			return
		}
		for err := ended.view.Err(); err != nil; err = k.reopen(ctx, ended) {
			if ctx.Err() != nil || errors.Is(err, ErrClosed) {
				return
			}
			if k.report(err); errors.Is(err, ErrTooLarge) || !backoff.Pause(ctx, reopenEvery) {
				return
			}
		}
		k.report(nil)
	}
}

// reopen replaces an opening that has ended, if its space exists. It blocks until the new one is loaded.
func (k *viewKeeper) reopen(ctx context.Context, ended *viewCore) error {
	if _, err := ended.space.g.Describe(ctx, ended.space.def.Name); err != nil {
		return err
	}
	k.report(errors.New("it is being loaded again"))
	v, err := k.open(ctx)
	if err != nil {
		return err
	}
	v.kept = true
	k.current.Store(v)
	_ = ended.view.Release() // its pending writes have ended with it
	return nil
}

// stop ends the keeper, and waits for it.
func (k *viewKeeper) stop() {
	k.close()
	<-k.done
}

// explainEnd marks the error of a view whose space was dropped as temporary, if a keeper waits for the space.
func (v *viewCore) explainEnd(err error) error {
	if v.kept && errors.Is(err, ErrNoSpace) {
		return droppedError{v.space.def.Name}
	}
	return err
}

// droppedError matches both ErrNoSpace and ErrUnavailable.
type droppedError struct{ space string }

func (e droppedError) Error() string {
	return fmt.Sprintf("grid: space %q was dropped, so the request had no effect (the unit opens it again once it exists and is loaded)", e.space)
}

func (droppedError) Unwrap() []error { return []error{ErrUnavailable, ErrNoSpace} }
