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
func (tx *Tx) prefetch() error {
	if tx.port == nil || len(tx.port.Likely) < 2 || tx.prefetched.found != nil {
		return nil
	}
	tx.prefetched.found = map[txnKey]*cluster.Found{}
	keys := make([]txqueue.Key, len(tx.port.Likely))
	for i, key := range tx.port.Likely {
		keys[i] = txqueue.Key{Space: tx.port.Space, Key: string(key)}
	}
	if err := tx.queue.AwaitTurn(tx.ctx, keys); err != nil {
		return err
	}
	tx.prefetched.waits = tx.queue.Waits()
	var lookups []*cluster.Lookup
	for i, key := range tx.port.Likely {
		if tx.queue.Cached(keys[i]) {
			continue
		}
		get := cluster.Get{Partition: tx.g.partitionOf(tx.port.Space, key), Space: tx.port.Space, Key: key, Settled: true}
		lookups = append(lookups, &cluster.Lookup{Get: get})
	}
	if len(lookups) > 0 {
		tx.readAll(lookups)
	}
	for _, l := range lookups {
		if l.Err == nil && (l.Found.Code == space.OK || l.Found.Code == space.CodeNotFound) {
			tx.prefetched.found[txnKey{l.Space, string(l.Key)}] = &l.Found
		}
	}
	return nil
}

// readSettled returns the stored state of an entry, which may have been prefetched.
func (tx *Tx) readSettled(x *txEntry) (cluster.Found, error) {
	if found := tx.prefetched.found[x.key]; found != nil && tx.prefetched.waits == tx.queue.Waits() {
		return *found, nil
	}
	get := cluster.Get{Partition: tx.g.partitionOf(x.key.space, x.entry.Key), Space: x.key.space, Key: x.entry.Key, Settled: true}
	if tx.speculates() {
		l := &cluster.Lookup{Get: get}
		if tx.readAll([]*cluster.Lookup{l}); l.Err != nil || l.Found.Code != space.CodeLocked {
			return l.Found, l.Err
		}
	}
	return tx.g.router.ReadSettled(tx.ctx, get)
}

// speculates reports whether the run reads the replicas of its member. A retry asks the leaders, because a search may
// have contradicted a replica that lags. It need not if a reply has brought the replicas up to date: that to a batch's
// request for locks, or that to the commit of a port, which does not search.
func (tx *Tx) speculates() bool {
	return tx.g.node != nil && (!tx.retried || tx.queue.InBatch() || tx.port != nil)
}

// readAll reads entries that the commit will validate.
func (tx *Tx) readAll(lookups []*cluster.Lookup) {
	level := rpc.Tentative
	if tx.speculates() {
		level = rpc.Speculative
	}
	tx.g.router.Read(tx.ctx, level, lookups)
	tx.readView = tx.readView || slices.ContainsFunc(lookups, router.FromFollower)
}
