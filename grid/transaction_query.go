package grid

import (
	"fmt"
	"sync"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/internal/handle"
	"github.com/spacegrid/spacegrid/grid/internal/typed"
	"github.com/spacegrid/spacegrid/grid/space"
)

// Query returns the entries of a space that match a filter, including the transaction's own writes.
// Stored entries come first, ordered by partition and then by first write, followed by those that
// only the transaction has written. The commit validates that they are unchanged and that there are
// no new matches.
//
// Query searches all partitions, which all become participants in the transaction. A template that
// fixes the space's routing field limits it to one partition. A result with more entries than a
// transaction may touch is ErrTooLarge.
//
// In a handler, Query searches only the request's partition. If the space has a routing field, the
// filter must fix it to a value in that partition; otherwise the error is ErrCrossPartition. If it
// has none, matches in other partitions are missed, and the member logs a warning unless
// [Tx.AllowPartialQuery] was called.
//
// In a space whose rows are loaded on a miss, Query finds only the entries in memory: see
// [Tx.AllowMemoryOnlyQuery].
func (tx *Tx) Query(spaceName string, f Filter) ([]Entry, error) {
	def, err := tx.definition(spaceName)
	if err != nil {
		return nil, err
	}
	found, err := tx.query(def, f, false)
	return detachAll(found), err
}

// First returns one entry that matches a filter, usually the oldest of its partition, or
// ErrNotFound. It searches the same partitions as [Tx.Query], and works with any number of matches.
// The commit validates that this entry is unchanged, or that there is still no match.
func (tx *Tx) First(spaceName string, f Filter) (Entry, error) {
	def, err := tx.definition(spaceName)
	if err != nil {
		return Entry{}, err
	}
	e, err := tx.first(def, f)
	return typed.Detach(e), err
}

// first implements First for a resolved space.
func (tx *Tx) first(def *space.Definition, f Filter) (Entry, error) {
	found, err := tx.query(def, f, true)
	switch {
	case err != nil:
		return Entry{}, err
	case len(found) == 0:
		return Entry{}, ErrNotFound
	}
	return found[0], nil
}

// query implements Query for a resolved space. If one is set, it may stop at the first match.
func (tx *Tx) query(def *space.Definition, f Filter, one bool) ([]Entry, error) {
	tmpl, condition, err := filterFor(def, f)
	if err != nil {
		return nil, err
	}
	if v, ok := tx.view.(*partView); ok {
		return v.query(tx.ctx, def, tmpl, condition, one)
	}
	if def.Source.OnMiss {
		tx.noteMemoryOnly(def)
	}
	passes := func(x *txEntry) bool {
		return x.present && space.MatchesBoth(tmpl, condition, x.entry.Kind, x.entry.Value)
	}
	stored, queries, err := tx.search(def, txQuery{space: def.ID, template: tmpl, condition: condition}, tx.wanted(def.ID, one))
	if err != nil {
		return nil, tx.failed(err)
	}
	var found []Entry
	matched := map[txnKey]bool{}
	for i := range stored {
		e := &stored[i]
		k := txnKey{def.ID, string(e.Key)}
		matched[k] = true
		x, err := tx.note(k, e)
		if err != nil {
			return nil, err
		}
		if passes(x) {
			if found = append(found, x.entry); one {
				return found, nil
			}
		}
	}
	tx.queries = append(tx.queries, queries...)
	tx.bytes += len(queries) * (len(tmpl) + len(condition))
	if err := tx.checkLimits(); err != nil {
		return nil, err
	}
	for _, x := range tx.order {
		if x.key.space == def.ID && !matched[x.key] && passes(x) {
			if !x.written {
				// It matched when it was read, but the search did not find it.
				return nil, tx.markConflict()
			}
			found = append(found, x.entry)
		}
	}
	return found, nil
}

// wanted returns the limit for a search: one more than the transaction may touch or, if one match
// is enough, one more than it has written in the space.
func (tx *Tx) wanted(id space.ID, one bool) int {
	switch {
	case !one && tx.local():
		return space.MaxOps + 1
	case !one:
		return MaxTransactionKeys + 1
	}
	n := 1
	for _, x := range tx.order {
		if x.key.space == id && x.written {
			n++
		}
	}
	return n
}

// note adds an entry that a search found to the read set.
func (tx *Tx) note(k txnKey, e *space.Entry) (*txEntry, error) {
	x, err := tx.entry(k)
	switch {
	case err != nil:
		return nil, err
	case x.acks():
		return nil, ErrFenced // a live claim would have hidden it
	case x.looked && x.version != e.Version:
		return nil, tx.markConflict()
	case x.looked:
		return x, nil
	}
	x.found(e, true)
	return x, nil
}

// markConflict aborts the run because its read set is stale.
func (tx *Tx) markConflict() error {
	tx.conflict = ErrConflict
	if tx.call != nil {
		tx.broken = fmt.Errorf("%w: others change what the handler reads before it is done", ErrUnavailable)
	}
	return ErrConflict
}

// search collects up to limit stored matches from the partitions that can hold any. It also returns
// the queries that the commit must validate if the caller relies on having all matches.
func (tx *Tx) search(def *space.Definition, q txQuery, limit int) (entries []space.Entry, queries []txQuery, err error) {
	if tx.local() {
		return tx.searchLocal(def, q, limit)
	}
	if tx.snapshot != nil {
		return tx.searchSnapshot(def, q, limit)
	}
	if err := tx.queue.AwaitTurn(tx.ctx, nil); err != nil {
		return nil, nil, err
	}
	if err := tx.queue.AwaitCommitted(tx.ctx); err != nil {
		return nil, nil, tx.queueError(err)
	}
	groups := tx.g.router.Groups()
	if p, ok := tx.g.handle.Routed(def, q.template, q.condition); ok {
		groups = [][]space.PartitionID{{p}}
	}
	type part struct {
		entries []space.Entry
		queries []txQuery
		err     error
	}
	parts := make([]part, len(groups))
	var wg sync.WaitGroup
	for i, partitions := range groups {
		if len(partitions) > 0 {
			wg.Go(func() {
				x := &parts[i]
				x.entries, x.queries, x.err = tx.searchGroup(q, partitions, limit)
			})
		}
	}
	wg.Wait()
	for i := range parts {
		if parts[i].err != nil {
			return nil, nil, parts[i].err
		}
		entries = append(entries, parts[i].entries...)
		queries = append(queries, parts[i].queries...)
	}
	return entries, queries, nil
}

// searchGroup searches partitions of one group, page by page. The commit validates each partition
// from the seq of its first page.
func (tx *Tx) searchGroup(what txQuery, partitions []space.PartitionID, limit int) (entries []space.Entry, queries []txQuery, err error) {
	q := cluster.Match{
		Space: what.space, Template: what.template, Predicate: what.condition, Partitions: partitions, Limit: min(limit, handle.QueryPage),
		Whole: true, // fail now if entries may be archived, as the commit would
	}
	for len(q.Partitions) > 0 {
		m, err := tx.g.router.Match(tx.ctx, cluster.Linearizable, q)
		if err == nil {
			err = m.Code.Err()
		}
		if err != nil {
			return nil, nil, err
		}
		for i, seq := range m.Seqs {
			what.partition, what.seq = q.Partitions[i], seq
			if n := len(queries); n == 0 || queries[n-1].partition != what.partition {
				queries = append(queries, what)
			}
		}
		if entries = append(entries, m.Entries...); len(entries) >= limit {
			return entries, queries, nil
		}
		q.Partitions, q.From = q.Partitions[m.Done:], m.Next
	}
	return entries, queries, nil
}
