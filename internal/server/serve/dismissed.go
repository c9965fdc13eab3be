package serve

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/spf13/pflag"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/cluster"
)

// defaultStopWithin is below the 30 seconds after which Kubernetes kills a pod by default.
const defaultStopWithin = 25 * time.Second

// The values of --after-leave.
const (
	leaveExit = "exit"
	leaveWait = "wait"
)

// departure holds the flags that say how a member stops and leaves, and the state derived from them.
type departure struct {
	afterLeave string
	stopWithin time.Duration

	standby *standby // set once the member has left, with --after-leave wait
}

func (d *departure) register(p *pflag.FlagSet) {
	p.StringVar(&d.afterLeave, "after-leave", leaveExit, "what a member does once it has left the cluster: exit, or wait until spacegrid scale to asks for it again")
	p.DurationVar(&d.stopWithin, "stop-within", defaultStopWithin, "how long a stopping member waits for others to take over, if a group has no quorum without it; 0 never waits")
}

func (d *departure) check() error {
	if d.afterLeave != "" && d.afterLeave != leaveExit && d.afterLeave != leaveWait {
		return usagef("unknown --after-leave %q: exit or wait", d.afterLeave)
	}
	if d.stopWithin < 0 {
		return usagef("--stop-within %v is negative", d.stopWithin)
	}
	return nil
}

// handOverVotes starts to hand over the votes of a stopping member. wait blocks until that is done,
// --stop-within has passed, or another signal has arrived.
func (d *departure) handOverVotes(g *grid.Grid, log *slog.Logger) (wait func()) {
	if g.Node() == nil || d.stopWithin == 0 {
		return func() {}
	}
	again, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	done := make(chan struct{})
	go func() {
		defer close(done)
		defer stop()
		ctx, cancel := context.WithTimeout(again, d.stopWithin)
		defer cancel()
		if err := g.Node().PrepareStop(ctx); err != nil {
			log.Warn("stopping without a quorum left behind", "err", err)
		}
	}()
	return func() { <-done }
}

// untilDismissed returns a context that also ends when the cluster dismisses this member. end
// cancels it and returns the error that the process must exit with. An orderly removal is not an
// error.
func (p *Process) untilDismissed(ctx context.Context, g *grid.Grid) (_ context.Context, end func() error) {
	var dismissed <-chan error
	if g.Node() != nil {
		dismissed = g.Node().Dismissed()
	}
	ctx, cancel := context.WithCancel(ctx)
	why := make(chan error, 1)
	go func() {
		defer cancel()
		select {
		case err := <-dismissed:
			why <- err
		case <-ctx.Done():
			why <- nil
		}
	}()
	return ctx, func() error {
		cancel()
		err := <-why
		if !errors.Is(err, cluster.ErrRemoved) {
			return err
		}
		if p.departure.afterLeave == leaveWait {
			p.departure.standby = newStandby(g)
		} else {
			p.notef("%v", err)
		}
		return nil
	}
}
