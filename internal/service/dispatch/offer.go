package dispatch

import (
	"context"
	"maps"
	"time"
)

const (
	// pollHold is how long a poll is held open while nothing changes.
	pollHold = 500 * time.Millisecond
	// busyHold replaces it while the sender shares the slots with others, because its share keeps changing.
	busyHold = 25 * time.Millisecond
	// busyAfterDecline is how long busyHold also applies after a call was declined. The sender lowers its
	// limit when it gets that reply, which may be after the next offer.
	busyAfterDecline = 4 * busyHold
)

// pollRequest asks for offers. It is answered at once unless Generation is the current one.
type pollRequest struct {
	Sender     string `json:"sender"`
	Generation uint64 `json:"generation"`
}

// offers is the answer to a poll.
type offers struct {
	Generation uint64           `json:"generation"`
	Leaving    bool             `json:"leaving,omitempty"` // a worker asks the member to hang up
	Traces     bool             `json:"traces,omitempty"`  // it understands kindTraced
	Units      map[string]offer `json:"units"`
}

// offer says what a worker, or a member together with its workers, can do for one unit.
type offer struct {
	Handlers map[string]bool `json:"handlers"` // true if idempotent
	Runs     int             `json:"runs"`     // slots of the instances that are ready
	Limit    int             `json:"limit"`    // those of them that are free, or used by the sender's calls
	Waiting  int             `json:"waiting"`
	Instance *Instance       `json:"instance,omitempty"` // of a worker
}

// answerPoll holds a poll open until there is news, and returns the offers. s is nil on a member.
func (d *Dispatcher) answerPoll(ctx context.Context, q pollRequest, s *session) offers {
	changed := d.changed.Changed()
	d.mu.Lock()
	hold := pollHold
	if q.Generation != d.generation {
		hold = 0
	} else if d.contended(q.Sender) || s != nil && s.leaving {
		hold = busyHold
	}
	d.mu.Unlock()
	if hold > 0 {
		timer := time.NewTimer(hold)
		defer timer.Stop()
		select {
		case <-timer.C:
		case <-changed:
		case <-ctx.Done():
		}
	}

	d.mu.Lock()
	defer d.mu.Unlock()
	all := offers{Generation: d.generation, Leaving: s != nil && s.leaving, Traces: true, Units: map[string]offer{}}
	for name, u := range d.units {
		o := offer{Handlers: map[string]bool{}, Waiting: u.waiting}
		for _, t := range u.targets {
			if t.tier != tierPeer {
				maps.Copy(o.Handlers, t.handlers)
			}
		}
		usable := !d.closing && !all.Leaving
		if s != nil && u.hosted != nil {
			in := u.hosted.instance()
			// A worker that moves to another member is listed there.
			if usable = usable && in.State == Ready; !s.leaving || in.State == Stopping {
				o.Instance = &in
			}
		}
		if usable {
			o.Runs, o.Limit = u.room(q.Sender)
		}
		if len(o.Handlers) > 0 || o.Instance != nil {
			all.Units[name] = o
		}
	}
	return all
}

// contended reports whether a sender's limits may change soon. The caller holds d.mu.
func (d *Dispatcher) contended(sender string) bool {
	for _, u := range d.units {
		if runs, limit := u.room(sender); limit < runs {
			return true
		}
	}
	return time.Since(d.declinedAt) < busyAfterDecline
}

// room returns the Runs and the Limit of an offer to a sender.
func (u *unit) room(sender string) (runs, limit int) {
	for _, t := range u.targets {
		if t.tier != tierPeer && t.limit > 0 {
			runs, limit = runs+t.limit, limit+max(t.limit-t.inflight, 0)
		}
	}
	return runs, min(runs, limit+u.senders[sender])
}
