package view

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/private"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

// Transactions read a table with local reads from a view of their process, with bounded staleness: see [Set.Local].

const (
	// MaxLocalAge is the age beyond which transactions do not read a view. So that long after a write, every transaction
	// sees it, also in a process that is cut off. A healthy view stays below a quarter of it.
	MaxLocalAge = 2 * time.Second
	// A view that has failed is opened again with exponential backoff up to maxReopenPause, since each attempt may load the table.
	maxReopenPause = 10 * time.Minute
)

// errNoLocalReads is why a space that lacks the setting has no view for transactions.
var errNoLocalReads = errors.New("no reader has the table with local_reads")

// localViews are the views that transactions read. The zero value has none.
type localViews struct {
	mu sync.Mutex // held while open is replaced
	// open is never modified. Two units of a process each have a view, and either serves both.
	open atomic.Pointer[map[*View]struct{}]
}

func (l *localViews) set(v *View, open bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	next := map[*View]struct{}{v: {}}
	if old := l.open.Load(); old != nil {
		maps.Copy(next, *old)
	}
	if !open {
		delete(next, v)
	}
	l.open.Store(&next)
}

// HasLocal reports whether [Set.Local] may return a view for any space. It does not block.
func (s *Set) HasLocal() bool {
	open := s.local.open.Load()
	return open != nil && len(*open) > 0
}

// Local returns the view from which a transaction may read a space without validation, or nil if there is none that is
// loaded and at most [MaxLocalAge] old. It does not block.
func (s *Set) Local(def *space.Definition) *View {
	open := s.local.open.Load()
	if open == nil || !private.Space.LocalReads(&def.Source) {
		return nil
	}
	for v := range *open {
		if v.isOf(def) && v.Loaded() && v.Age() <= MaxLocalAge {
			return v
		}
	}
	return nil
}

// isOf reports whether the view has the space as its current reader has loaded it.
func (v *View) isOf(def *space.Definition) bool {
	return v.def.ID == def.ID && v.load.complete.Load() == def.Source.Number
}

// KeepLocal keeps a view for [Set.Local] open whenever the named space has local reads, until stop is called or the set
// stops. It blocks until the first attempt has ended, for up to ten seconds. report gets nil when the view has opened, and
// otherwise the reason why there is none.
func (s *Set) KeepLocal(ctx context.Context, name string, report func(error)) (stop func()) {
	keeping, cancel := context.WithCancel(s.ctx)
	first, tried := context.WithTimeout(ctx, waitTimeout)
	defer tried()
	done := make(chan struct{})
	started := s.Go(func(context.Context) {
		defer close(done)
		defer tried()
		s.keepLocal(keeping, name, func(err error) {
			report(err)
			tried()
		})
	})
	if !started {
		return cancel
	}
	<-first.Done()
	return func() {
		cancel()
		<-done
	}
}

func (s *Set) keepLocal(ctx context.Context, name string, report func(error)) {
	for pause := probeEvery; ; {
		began := time.Now()
		err := s.serveLocal(ctx, name, report)
		if ctx.Err() != nil {
			return
		}
		if report(err); errors.Is(err, errNoLocalReads) || time.Since(began) > maxReopenPause {
			pause = probeEvery
		} else {
			pause = min(4*pause, maxReopenPause)
		}
		if !backoff.Pause(ctx, pause) {
			return
		}
	}
}

// serveLocal opens a view of the space for transactions, and blocks until that can no longer serve them. It returns why.
func (s *Set) serveLocal(ctx context.Context, name string, report func(error)) error {
	def := s.withLocalReads(name)
	if def == nil {
		return errNoLocalReads
	}
	v, err := s.Open(ctx, def, Options{})
	if err != nil {
		return err
	}
	defer v.Release() //nolint:errcheck // it has no pending writes
	s.local.set(v, true)
	defer s.local.set(v, false)
	for report(nil); backoff.Pause(ctx, probeEvery) && v.Err() == nil; {
		if def = s.withLocalReads(name); def == nil {
			return errNoLocalReads
		} else if !v.isOf(def) {
			return fmt.Errorf("space %q has another reader now", name)
		}
	}
	return v.Err()
}

// withLocalReads returns the current definition of a space if that has local reads, or nil.
func (s *Set) withLocalReads(name string) *space.Definition {
	spaces := s.cfg.Cluster.Spaces()
	for i := range spaces {
		if def := &spaces[i]; def.Name == name && private.Space.LocalReads(&def.Source) {
			return def
		}
	}
	return nil
}
