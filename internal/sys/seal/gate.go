package seal

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/internal/sys/wake"
)

// Gate holds a member's State, copied on write, so that a request reads it with one atomic load. The zero Gate has no site. Its
// methods may be called concurrently, and only Await and AwaitMerges block.
type Gate struct {
	state   atomic.Pointer[State]
	changed wake.Notifier

	merges atomic.Int64 // commits of eventual writes that are under way
	merged wake.Notifier

	mu      sync.Mutex // held while state is replaced
	backups string     // as last observed

	once     sync.Once
	replaced context.Context
	replace  context.CancelCauseFunc
}

// Replaced returns a context that ends when the site has been replaced. Its cause is the *Error that says so.
func (g *Gate) Replaced() context.Context {
	g.once.Do(func() { g.replaced, g.replace = context.WithCancelCause(context.Background()) }) //nolint:fatcontext // it derives from no other
	return g.replaced
}

// publish replaces the state. The caller holds mu.
func (g *Gate) publish(s *State) {
	g.state.Store(s)
	if s != nil && s.Seal.Phase == Replaced && g.Replaced().Err() == nil {
		g.replace(s.Refusal(Request))
	}
	g.changed.Notify()
}

// State returns the current state, which is nil without a site.
func (g *Gate) State() *State { return g.state.Load() }

// Changed returns a channel that is closed when the state is replaced. That MaxLag runs out is no such change.
func (g *Gate) Changed() <-chan struct{} { return g.changed.Changed() }

// Await blocks until requests are admitted, or ctx ends.
func (g *Gate) Await(ctx context.Context) error {
	for {
		changed := g.Changed()
		if g.State().Refusal(Request) == nil {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// Observe takes the site from the text that the control state has about backups. It calls backups under its lock, so that of
// concurrent calls the newest text wins.
func (g *Gate) Observe(backups func() string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if text := backups(); text != g.backups {
		g.backups = text
		g.publish(g.State().with(new(ParseSite(text))))
	}
}

// edit changes a copy of the state, if that is still of a generation.
func (g *Gate) edit(generation uint64, change func(*State)) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if old := g.State(); old != nil && old.Generation == generation {
		next := *old
		if change(&next); next != *old {
			g.publish(&next)
		}
	}
}

// Confirm records that a generation has not been replaced. With force, MaxLag is lifted until Renew has news.
func (g *Gate) Confirm(generation uint64, force bool) {
	g.edit(generation, func(s *State) { s.Confirmed, s.Forced = true, s.Forced || force })
}

// Renew records that the backup has stored an object with a MaxLag, whose put was begun no earlier than a time.
func (g *Gate) Renew(generation uint64, begun time.Time, maxLag time.Duration) {
	g.edit(generation, func(s *State) {
		if s.Confirmed = true; begun.After(s.stored) {
			s.stored, s.storedLag = begun, maxLag
			s.Forced = s.Forced && time.Since(begun) > s.lagLimit()/2
		}
	})
}

// Replace seals the member for good, without waiting for the cluster to agree.
func (g *Gate) Replace(generation uint64, by string) {
	g.edit(generation, func(s *State) {
		if s.Seal.Phase != Replaced {
			s.Seal = Record{Phase: Replaced, To: by, Switch: s.Seal.Switch}
		}
	})
}

// Advance takes a step of a switch, and returns the furthest one so far. It returns 0 if that switch is not in the phase Switching.
// Only a host that has read the backup asks for a step, so it also confirms the generation.
func (g *Gate) Advance(generation, number uint64, to Step) (reached Step) {
	g.edit(generation, func(s *State) {
		if s.Seal.Phase == Switching && s.Seal.Switch == number {
			s.Confirmed, s.Step = true, max(s.Step, to)
			reached = s.Step
		}
	})
	return reached
}

// BeginMerge admits a commit of eventual writes. Unless it refuses, call EndMerge after that commit. Their origin learns of it from
// the changelog, so no reply can be withheld, and a switch must wait for them instead.
func (g *Gate) BeginMerge() *Error {
	g.merges.Add(1)
	refusal := g.State().Refusal(Settle)
	if refusal != nil {
		g.EndMerge()
	}
	return refusal
}

// EndMerge ends what BeginMerge has admitted.
func (g *Gate) EndMerge() {
	if g.merges.Add(-1) == 0 {
		g.merged.Notify()
	}
}

// AwaitMerges blocks until no merge is under way, or ctx ends.
func (g *Gate) AwaitMerges(ctx context.Context) error {
	for {
		merged := g.merged.Changed()
		if g.merges.Load() == 0 {
			return nil
		}
		select {
		case <-merged:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}
