package router

import (
	"context"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

// searchRetryDelay is the pause before a search asks an unreachable member again. searchRound is
// how long a search runs before it reloads the list of replicas.
const (
	searchRetryDelay = 50 * time.Millisecond
	searchRound      = 5 * time.Second
)

// searchKey identifies a search for a group's leader among the replicas other than except.
type searchKey struct {
	group  control.GroupID
	except control.MemberID // the member that failed or is slow; may be empty
}

// leaderSearches finds new leaders by long polling. Each replica gets an Await request, which it
// answers as soon as it serves as the leader, so requests need not keep probing. Requests that look
// for the same leader share one search, which runs for as long as it has listeners.
type leaderSearches struct {
	wg sync.WaitGroup

	mu struct {
		sync.Mutex
		closed bool
		by     map[searchKey]*leaderSearch
	}
}

// leaderSearch is one running search. Its fields are guarded by the lock of leaderSearches.
type leaderSearch struct {
	listeners map[*searchListener]struct{}
	cancel    context.CancelFunc
}

type searchListener struct{ onFound func(control.MemberID) }

// listen registers a callback, which is called once, on another goroutine, when a leader is found,
// unless stop was called first. The callback must not block.
func (s *leaderSearches) listen(r *Router, key searchKey, heard func(control.MemberID)) (stop func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.closed {
		return func() {}
	}
	found := s.mu.by[key]
	if found == nil {
		ctx, cancel := context.WithCancel(context.Background())
		found = &leaderSearch{listeners: map[*searchListener]struct{}{}, cancel: cancel}
		if s.mu.by == nil {
			s.mu.by = map[searchKey]*leaderSearch{}
		}
		s.mu.by[key] = found
		s.wg.Go(func() {
			defer cancel()
			if leader, ok := r.search(ctx, key); ok {
				r.announceLeader(key, found, leader)
			}
		})
	}
	l := &searchListener{heard}
	found.listeners[l] = struct{}{}
	return func() { s.leave(key, found, l) }
}

// leave removes a listener, and ends the search if it was the last.
func (s *leaderSearches) leave(key searchKey, of *leaderSearch, l *searchListener) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(of.listeners, l)
	if len(of.listeners) == 0 {
		s.dropLocked(key, of)
	}
}

func (s *leaderSearches) dropLocked(key searchKey, of *leaderSearch) {
	of.cancel()
	if s.mu.by[key] == of {
		delete(s.mu.by, key)
	}
}

// close ends all searches and waits for them.
func (s *leaderSearches) close() {
	s.mu.Lock()
	s.mu.closed = true
	for key, of := range s.mu.by {
		s.dropLocked(key, of)
	}
	s.mu.Unlock()
	s.wg.Wait()
}

// announceLeader caches the leader and notifies all listeners.
func (r *Router) announceLeader(key searchKey, of *leaderSearch, leader control.MemberID) {
	r.mu.Lock()
	r.mu.leaders[key.group] = leader
	r.mu.Unlock()
	s := &r.searches
	s.mu.Lock()
	listeners := of.listeners
	of.listeners = map[*searchListener]struct{}{}
	s.dropLocked(key, of)
	s.mu.Unlock()
	for l := range listeners {
		l.onFound(leader)
	}
}

// search polls the replicas until one of them is the leader. It returns false if ctx ends first.
func (r *Router) search(ctx context.Context, key searchKey) (control.MemberID, bool) {
	for ctx.Err() == nil {
		round, cancel := context.WithTimeout(ctx, searchRound)
		leader := make(chan control.MemberID, 1)
		var asking sync.WaitGroup
		if g, ok := r.State().Group(key.group); ok {
			for _, replica := range g.Replicas {
				if replica.Member != key.except {
					asking.Go(func() {
						if r.leads(round, key.group, replica.Member) {
							select {
							case leader <- replica.Member:
							default: // another replica answered first
							}
						}
					})
				}
			}
		}
		var m control.MemberID
		select {
		case m = <-leader:
		case <-round.Done():
		}
		cancel()
		asking.Wait()
		if m != "" {
			return m, true
		}
	}
	return "", false
}

// leads blocks until a member leads a group. It returns false if ctx ends first.
func (r *Router) leads(ctx context.Context, g control.GroupID, m control.MemberID) bool {
	for {
		svc, err := r.member(ctx, m)
		if err == nil {
			if err = svc.Await(ctx, g); err == nil {
				return true
			}
		}
		if !backoff.Pause(ctx, searchRetryDelay) {
			return false
		}
	}
}
