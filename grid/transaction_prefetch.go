package grid

import (
	"slices"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/internal/router"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/internal/txqueue"
	"github.com/spacegrid/spacegrid/grid/space"
)

// txPrefetch has the entries that a run has read in advance.
type txPrefetch struct {
	found map[txnKey]*cluster.Found
	// waits is how often the run had waited in a queue by then. After another wait, the transactions before it may have
	// changed the entries.
	waits int
}

// prefetch reads the likely keys of a port's transaction in one round, instead of one round for each. It
// first waits for its turn if one of them has a queue, because earlier reads would be stale by then. A key
// that is locked or cannot be read is left to the ordinary read, which waits or reports the error.
func (s *gridSource) prefetch() error {
	if s.port == nil || len(s.port.Likely) < 2 || s.prefetched.found != nil {
		return nil
	}
	s.prefetched.found = map[txnKey]*cluster.Found{}
	keys := make([]txqueue.Key, len(s.port.Likely))
	for i, key := range s.port.Likely {
		keys[i] = txqueue.Key{Space: s.port.Space, Key: string(key)}
	}
	if err := s.queue.AwaitTurn(s.tx.ctx, keys); err != nil {
		return err
	}
	s.prefetched.waits = s.queue.Waits()
	var lookups []*cluster.Lookup
	for i, key := range s.port.Likely {
		if s.queue.Cached(keys[i]) {
			continue
		}
		get := cluster.Get{Partition: s.g.partitionOf(s.port.Space, key), Space: s.port.Space, Key: key, Settled: true}
		lookups = append(lookups, &cluster.Lookup{Get: get})
	}
	if len(lookups) > 0 {
		s.readAll(lookups)
	}
	for _, l := range lookups {
		if l.Err == nil && (l.Found.Code == space.OK || l.Found.Code == space.CodeNotFound) {
			s.prefetched.found[txnKey{l.Space, string(l.Key)}] = &l.Found
		}
	}
	return nil
}

// readSettled returns the stored state of an entry, which may have been prefetched.
func (s *gridSource) readSettled(x *txEntry) (cluster.Found, error) {
	if found := s.prefetched.found[x.key]; found != nil && s.prefetched.waits == s.queue.Waits() {
		return *found, nil
	}
	get := cluster.Get{Partition: s.g.partitionOf(x.key.space, x.entry.Key), Space: x.key.space, Key: x.entry.Key, Settled: true}
	if s.speculates() {
		l := &cluster.Lookup{Get: get}
		if s.readAll([]*cluster.Lookup{l}); l.Err != nil || l.Found.Code != space.CodeLocked {
			return l.Found, l.Err
		}
	}
	return s.g.router.ReadSettled(s.tx.ctx, get)
}

// speculates reports whether the run reads the replicas of its member. A retry asks the leaders, because a search may
// have contradicted a replica that lags. It need not if a reply has brought the replicas up to date: that to a batch's
// request for locks, or that to the commit of a port, which does not search.
func (s *gridSource) speculates() bool {
	return s.g.node != nil && (!s.retried || s.queue.InBatch() || s.port != nil)
}

// readAll reads entries that the commit will validate.
func (s *gridSource) readAll(lookups []*cluster.Lookup) {
	level := rpc.Tentative
	if s.speculates() {
		level = rpc.Speculative
	}
	s.g.router.Read(s.tx.ctx, level, lookups)
	s.readView = s.readView || slices.ContainsFunc(lookups, router.FromFollower)
}
