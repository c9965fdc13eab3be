package dispatch

import (
	"context"

	"github.com/spacegrid/spacegrid/internal/network/access"
)

// StopWorker asks the attached worker with that name to shut down, as on SIGTERM. It returns once the
// worker has the request, or space.ErrNotFound. In a secured grid it takes the right to operate.
func (d *Dispatcher) StopWorker(ctx context.Context, name string) error {
	_, err := d.request(ctx, func(ctx context.Context) Reply { return d.stopAnywhere(ctx, name) }, func(ctx context.Context) Reply {
		return d.askAny(ctx, true, func() []byte { return append([]byte{kindStop}, name...) })
	})
	return err
}

// stopAnywhere passes the request to all members, because the worker may have moved.
func (d *Dispatcher) stopAnywhere(ctx context.Context, name string) Reply {
	who := access.From(ctx)
	if err := who.Check(access.Need{Right: access.Operate, For: "stop a worker"}); err != nil {
		return replyOf(err)
	}
	outcome := failure(statusNotFound, "no worker %q is attached", name)
	for member, r := range d.askAll(ctx, append([]byte{kindStopHere}, name...)) {
		switch {
		case r.Status == OK, r.Status == statusInvalid && outcome.Status != OK:
			outcome = r
		case r.Status != statusNotFound && outcome.Status == statusNotFound:
			outcome = failure(Unavailable, "worker %q was not reached, and member %s did not answer", name, member)
		}
	}
	if who != nil {
		who.Audit("stop worker "+name[:min(len(name), MaxNameBytes)], d.errorOf(outcome))
	}
	return outcome
}

func (d *Dispatcher) stopAttached(ctx context.Context, name string) Reply {
	var found *link
	d.mu.Lock()
	for l := range d.workers {
		for _, s := range l.samples {
			if s.Name == name {
				found = l
			}
		}
	}
	d.mu.Unlock()
	if found == nil {
		return Reply{Status: statusNotFound}
	}
	return roundTrip(ctx, found.conn, found.kind, []byte{kindStopHere})
}

func (d *Dispatcher) stopSelf() Reply {
	d.mu.Lock()
	id := d.identity
	d.mu.Unlock()
	if id.Stop == nil {
		return failure(statusInvalid, "worker %s is not run by member.Main, so only its own program can stop it", id.Name)
	}
	id.Stop()
	return Reply{}
}
